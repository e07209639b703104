package launcher

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/fetcher"
	"github.com/mezzo-cluster/mezzo/internal/container/homeproto"
	"github.com/mezzo-cluster/mezzo/internal/container/jobproto"
	"github.com/mezzo-cluster/mezzo/internal/encoding/shell"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

func (l *Launcher) prepareImage(ctx context.Context, c *container, plan *merged) error {
	want := c.spec.Image
	if want == nil {
		return nil
	}
	if l.images == nil {
		return fmt.Errorf("use image %q: that needs an agent that runs as root on Linux, with the linux launcher", want.Name)
	}
	c.mu.Lock()
	c.record.Image = &imageRecord{InStore: true}
	c.mu.Unlock()
	if err := l.save(c); err != nil {
		return err
	}
	view, err := l.viewImage(ctx, c, want, "/", plan)
	if err != nil {
		return err
	}
	if err := c.noteDigest(view); err != nil || want.LookUp {
		return err
	}
	found := ofTask(view.Image, want)
	if l.config.IgnoreRuntime && !want.LikeDocker && want.Appc == nil {
		found.Entrypoint, found.Cmd, found.Env, found.WorkingDir = nil, nil, nil, ""
	}
	found.Env = slices.Concat(found.Env, entrypointVariable(c.spec.Command, view.Image))
	if c.spec.Command, err = imageCommand(c.spec.Command, found, want.LikeDocker); err != nil && !c.spec.Idle {
		return err
	}
	inSandbox := func(u containerizer.URI) bool { return fetcher.IsUpload(u.Value) && u.OutputFile == "" }
	if want.WorkingDir == "" && slices.ContainsFunc(c.spec.URIs, inSandbox) { // start in the sandbox, where the upload is unpacked
		found.WorkingDir = ""
	}
	if startsInRoot(&c.spec, found) {
		found.WorkingDir = "/"
	}
	found.DefaultRegistry = l.defaultRegistry()
	if c.spec.ImageCheck {
		plan.healthCheck = view.HealthCheck
	}
	for _, folder := range view.Volumes {
		plan.imageFolders = append(plan.imageFolders, filepath.Join("/", folder))
	}
	plan.image, plan.RootFS, plan.imageUsers = found, []isolator.Mount{view.Mount}, userLists{users: view.Passwd, groups: view.Group}
	if view.Unreadable != "" {
		plan.imageUsers = userLists{err: errors.New("read the image's users: " + view.Unreadable)}
	}
	signal := stopSignal(want, view.StopSignal, plan.stderr)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.record.Image, c.record.StopSignal = recordOf(view), signal // the record is saved before the command starts
	return nil
}

// entrypointVariable tells a workspace about its image's entrypoint. The workspace runs it by itself, so that it can survive a failure.
func entrypointVariable(c containerizer.Command, i isolator.Image) []string {
	isWorkspace := slices.ContainsFunc(c.Environment, func(v containerizer.Variable) bool { return v.Name == homeproto.Variable })
	if !isWorkspace || len(i.Entrypoint) == 0 {
		return nil
	}
	words := append([]string{filepath.Join("/", i.WorkingDir)}, i.Entrypoint...)
	return []string{homeproto.EntrypointVariable + "=" + shell.Quote(words...)}
}

// noteDigest records the digest that the task's statuses report. It checks the store's answer, because an older runtime ignores the
// digest in a request.
func (c *container) noteDigest(view isolator.PreparedImage) error {
	want, digest := c.spec.Image, cmp.Or(view.Index, view.Image.Digest)
	if want.Digest != "" && want.Digest != digest && want.Digest != view.Image.Digest {
		return fmt.Errorf("use image %.256q: the task needs %s, but the runtime has %.80s; upgrade its plugin", want.Name, want.Digest, digest)
	}
	if c.spec.Labels[jobproto.ImageDigestLabel] != "" && jobproto.IsDigest(digest) {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.record.ImageDigest = cmp.Or(want.Digest, digest)
	}
	return nil
}

// defaultRegistry returns the registry for image names without a host, or "" if images come from a folder.
func (l *Launcher) defaultRegistry() string {
	if registry := l.config.Images.Registry; !filepath.IsAbs(registry) {
		return registry
	}
	return ""
}

// firstImage describes the image of a task group's first task. It returns nil if there is no image, or the task can't use it.
func (l *Launcher) firstImage(name string) *isolator.Image {
	if name == "" || len(name) > maxImageText || l.images == nil {
		return nil
	}
	return &isolator.Image{Name: name, DefaultRegistry: l.defaultRegistry()}
}

func recordOf(view isolator.PreparedImage) *imageRecord {
	return &imageRecord{Name: view.Image.Name, Digest: view.Image.Digest, Layers: view.Layers, InStore: true}
}

// viewImage asks the image store to prepare an image for the container. If the image must be pulled or copied first,
// viewImage waits in the download queue.
func (l *Launcher) viewImage(ctx context.Context, c *container, i *containerizer.Image, at string, plan *merged) (view isolator.PreparedImage, _ error) {
	if err := checkImageText(i); err != nil {
		return view, err
	}
	if i.Digest != "" && !jobproto.IsDigest(i.Digest) {
		return view, fmt.Errorf("the label %s has %.80q, which isn't a digest", jobproto.ImageDigestLabel, i.Digest)
	}
	r := isolator.PrepareImageRequest{
		Container: c.id, Destination: at, Name: i.Name, Appc: (*isolator.AppcImage)(i.Appc), DockerConfig: []byte(i.DockerConfig), Refresh: i.Refresh,
		UserNamespace: c.spec.Trust == containerizer.InNamespace || c.spec.Labels[usersLabel] == "true" || l.config.Privileges.UserNamespaces,
		Digest:        i.Digest, ByDigest: i.ByDigest, LookUp: i.LookUp,
	}
	ask := func(ctx context.Context) error {
		return l.callImages(ctx, func() (err error) {
			view, err = l.images.PrepareImage(ctx, r, func(line string) {
				c.wait(line)
				_, _ = fmt.Fprintln(plan.stderr, line)
			})
			plan.imageCopies = append(plan.imageCopies, view.Copies...)
			return err
		})
	}
	c.wait("image " + i.Name)
	if err := ask(ctx); sdk.CodeOf(err) != sdk.NotFound {
		return view, err
	}
	c.wait("image " + i.Name + ", to be pulled")
	// Other tenants may wait for this pull, so it must not run in one tenant's cgroups.
	err := l.withMemory(ctx, c, nil, func(ctx context.Context, limits fetchLimits) error {
		r.Memory = limits.memory.Bytes()
		return ask(ctx)
	})
	return view, err
}

// ofTask applies a task's overrides to an image's settings. Overriding the entrypoint also drops the image's Cmd.
func ofTask(own isolator.Image, want *containerizer.Image) *isolator.Image {
	if want.Entrypoint != nil {
		own.Entrypoint, own.Cmd, own.ArgsEscaped = nil, nil, false
		if *want.Entrypoint != "" {
			own.Entrypoint = []string{*want.Entrypoint}
		}
	}
	own.Name, own.WorkingDir = want.Name, cmp.Or(want.WorkingDir, own.WorkingDir)
	return &own
}

func imageCommand(c containerizer.Command, i *isolator.Image, likeDocker bool) (containerizer.Command, error) {
	if c.Shell && c.Value == "" {
		return c, errors.New("run the command: it is for a shell, but empty")
	}
	if c.Shell || c.Value != "" && !likeDocker {
		return c, nil
	}
	given := c.Arguments
	if c.Value != "" {
		given = append([]string{c.Value}, given...)
	}
	all := append([]string{}, i.Entrypoint...)
	switch {
	case len(given) == 0:
		all = append(all, i.Cmd...)
	case len(all) == 0 && len(i.Cmd) > 0 && !likeDocker:
		all = append(all, i.Cmd[0])
		all = append(all, given...)
	case len(all) > 0 || likeDocker:
		all = append(all, given...)
	}
	if len(all) == 0 || all[0] == "" {
		return c, fmt.Errorf("run the command: neither the task nor the image %q names a program", i.Name)
	}
	c.Value, c.Arguments = all[0], all
	return c, nil
}
