package launcher

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	goruntime "runtime"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/image"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/fetcher/memory"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// openImages opens the store of images.
func (l *Launcher) openImages() error {
	if l.config.Images == nil || !l.config.mounts() {
		return nil
	}
	c := *l.config.Images
	c.Boot, c.Pull, c.Log = l.boot, l.pullImage, l.config.Logger
	store, err := image.New(c)
	l.images = store
	return err
}

// prepareImage makes a root filesystem from the container's image.
func (l *Launcher) prepareImage(ctx context.Context, c *container, plan *merged) error {
	want := c.spec.Image
	if want == nil {
		return nil
	}
	if l.images == nil {
		return fmt.Errorf("use image %q: that needs an agent that runs as root on Linux, with the linux launcher", want.Name)
	}
	found, err := l.findImage(ctx, c, want, false, plan.stderr)
	if err != nil {
		return err
	}
	found = ofTask(found, want)
	if l.config.IgnoreRuntime && !want.LikeDocker && want.Appc == nil {
		found.Entrypoint, found.Cmd, found.Env, found.WorkingDir = nil, nil, nil, ""
	}
	if c.spec.Command, err = imageCommand(c.spec.Command, found, want.LikeDocker); err != nil && !c.spec.Idle {
		return err
	}
	if startsInRoot(&c.spec, found) {
		found.WorkingDir = "/"
	}
	if c.spec.ImageCheck {
		plan.healthCheck = found.HealthCheck
	}
	signal := stopSignal(want, found, plan.stderr)
	c.mu.Lock()
	c.record.Image, c.record.StopSignal = found.Brief(), signal
	c.mu.Unlock()
	if err := l.save(c); err != nil {
		return err
	}
	plan.image = &isolator.Image{
		Name: want.Name, Digest: found.Digest, User: found.User, Env: found.Env, Entrypoint: found.Entrypoint, Cmd: found.Cmd,
		WorkingDir: found.WorkingDir, Labels: found.Labels, ArgsEscaped: found.ArgsEscaped,
	}
	for _, folder := range found.Volumes {
		plan.imageFolders = append(plan.imageFolders, filepath.Join("/", folder))
	}
	if registry := l.config.Images.Sources.Registry; !filepath.IsAbs(registry) {
		plan.image.DefaultRegistry = registry
	}
	root, err := l.mountImage(ctx, c, "/", found)
	plan.RootFS = []isolator.Mount{root}
	return err
}

// mountImage returns the mount of the container's own view of an image.
func (l *Launcher) mountImage(ctx context.Context, c *container, destination string, i *image.Image) (isolator.Mount, error) {
	return l.images.Mount(c.id, destination, i, func(job image.CopyJob) error { return l.copyImage(ctx, c, job) })
}

// findImage returns an image for the container, which is pulled if necessary. If brief is true, the result may lack its configuration.
func (l *Launcher) findImage(ctx context.Context, c *container, i *containerizer.Image, brief bool, log io.Writer) (*image.Image, error) {
	if err := checkImageText(i); err != nil {
		return nil, err
	}
	want := image.Request{
		Tenant: c.record.Principal, Name: i.Name, Appc: (*image.Appc)(i.Appc), DockerConfig: i.DockerConfig, Refresh: i.Refresh, Brief: brief,
	}
	if found := l.images.Cached(c.id, want); found != nil {
		return l.renewImage(ctx, c, want, found, log), nil
	}
	return l.pullFor(ctx, c, want, log)
}

// renewPatience is how long a launch waits for the description of an image that it could do without.
const renewPatience = 30 * time.Second

// renewImage returns a cached image with all of its configuration, or as it is if its registry doesn't provide that.
func (l *Launcher) renewImage(ctx context.Context, c *container, want image.Request, cached *image.Image, log io.Writer) *image.Image {
	renewal, needed := l.images.Renewal(want, cached)
	if !needed {
		return cached
	}
	limited, cancel := context.WithTimeout(ctx, renewPatience)
	defer cancel()
	found, err := l.pullFor(limited, c, renewal, log)
	if err == nil {
		return found
	}
	if ctx.Err() == nil {
		l.images.Postpone(renewal)
		lost := "STOPSIGNAL, HEALTHCHECK and VOLUME"
		if onWindows {
			lost = "ArgsEscaped (the shell form of CMD and ENTRYPOINT needs it)"
		}
		_, _ = fmt.Fprintf(log, "The cached image is used without its %s, which an older agent didn't keep: %v\n", lost, err)
	}
	return cached
}

// pullFor pulls an image with the container's memory.
func (l *Launcher) pullFor(ctx context.Context, c *container, want image.Request, log io.Writer) (*image.Image, error) {
	c.wait("image " + want.Name + ", to be pulled")
	var found *image.Image
	// Other tenants may wait for this pull, so it can't be in one tenant's cgroups.
	err := l.withMemory(ctx, c, nil, func(ctx context.Context, limits fetchLimits) (err error) {
		want.Memory = limits.memory
		if found = l.images.Cached(c.id, want); found != nil {
			return nil // another task has pulled it meanwhile
		}
		want.Done = limits.keepTurn() // until the pull's leftovers are deleted
		found, err = l.images.Pull(ctx, c.id, want, func(line string) {
			c.wait(line)
			_, _ = fmt.Fprintln(log, line)
		})
		return err
	})
	return found, err
}

// ofTask returns an image with what the task replaces. Without the image's entrypoint, there is no command for it either.
func ofTask(i *image.Image, want *containerizer.Image) *image.Image {
	own := *i
	if want.Entrypoint != nil {
		own.Entrypoint, own.Cmd, own.ArgsEscaped = nil, nil, false
		if *want.Entrypoint != "" {
			own.Entrypoint = []string{*want.Entrypoint}
		}
	}
	own.WorkingDir = cmp.Or(want.WorkingDir, i.WorkingDir)
	return &own
}

// imageCommand combines a task's command with that of its image.
func imageCommand(c containerizer.Command, i *image.Image, likeDocker bool) (containerizer.Command, error) {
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

// removeImageFiles removes what the container has written to its images.
func (l *Launcher) removeImageFiles(c *container) error {
	used := c.record.Image != nil || len(c.record.VolumeImages) > 0 || c.spec.Image != nil || len(c.spec.ImageVolumes) > 0
	if l.images == nil || !used {
		return nil
	}
	if !l.images.HasFiles(c.id) { // don't wait if there are no files: failed launches could pile up here without limit
		return l.images.Remove(c.id)
	}
	return l.blocked.Do(l.ctx, c.tenant, blockedAtOnce, func() error { return l.images.Remove(c.id) })
}

// holdImages keeps the images of a container that an earlier agent started.
func (l *Launcher) holdImages(c *container) {
	used := slices.Clone(c.record.VolumeImages)
	if c.record.Image != nil {
		used = append(used, c.record.Image)
	}
	if l.images != nil && len(used) > 0 {
		l.images.Hold(c.id, used...)
	}
}

// recoverImages starts to remove what earlier containers have left, and to watch the disk.
func (l *Launcher) recoverImages() {
	if l.images == nil {
		return
	}
	if err := l.images.Recover(func(id string) bool { return l.find(id) != nil }); err != nil {
		l.config.Logger.Warn("files of earlier containers' images not removed", "error", err)
	}
	l.spawn(func() { l.images.Watch(l.ctx) })
}

// pullImage runs mezzo-fetch to pull an image. mezzo-fetch keeps the image's layers until it ends, which is after deliver.
func (l *Launcher) pullImage(ctx context.Context, job image.Job, progress func(string), deliver func(*image.Image) error) error {
	job.Environment = environmentOf(passedOn)
	return l.runImageJob(ctx, "pull", job, job.Memory, progress, func(last image.Update) error {
		if last.Image == nil {
			return errors.New("mezzo-fetch returned no image")
		}
		return deliver(last.Image)
	})
}

// copyImage runs mezzo-fetch to copy the layers of an image into one folder.
func (l *Launcher) copyImage(ctx context.Context, c *container, job image.CopyJob) error {
	return l.withMemory(ctx, c, nil, func(ctx context.Context, limits fetchLimits) error {
		job.Memory = limits.memory
		return l.runImageJob(ctx, "copy", job, job.Memory, func(string) {}, func(image.Update) error { return nil })
	})
}

// runImageJob runs mezzo-fetch until it has finished or ctx ends. It passes the last update to finish, and then ends mezzo-fetch.
func (l *Launcher) runImageJob(ctx context.Context, kind string, job any, limit memory.Limit, progress func(string), finish func(image.Update) error) error {
	args := []string{"mezzo-fetch", l.config.Instance + "/image", kind}
	return l.talkInTime(ctx, args, imageEnv(), fetchLimits{memory: limit}, nil, func(socket io.ReadWriter) error {
		if err := json.NewEncoder(socket).Encode(job); err != nil {
			return fmt.Errorf("send the job to mezzo-fetch: %w", err)
		}
		last, err := lastUpdate(socket, limit, progress)
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if err != nil {
			return err
		}
		return finish(last)
	})
}

// imageEnv returns mezzo-fetch's environment for image jobs. It caps GOMAXPROCS, because Go uses extra memory for each CPU.
func imageEnv() []string { return []string{fmt.Sprint("GOMAXPROCS=", min(goruntime.GOMAXPROCS(0), 4))} }

// lastUpdate reads what mezzo-fetch reports until it has finished.
func lastUpdate(socket io.Reader, limit memory.Limit, progress func(string)) (image.Update, error) {
	const longest = 16 << 20
	limited := &io.LimitedReader{R: socket}
	for decoder := json.NewDecoder(limited); ; {
		limited.N = longest
		var u image.Update
		switch err := decoder.Decode(&u); {
		case err != nil:
			return u, endedTooSoon(limit)
		case u.Error != "":
			return u, errors.New(u.Error)
		case u.Progress == "":
			return u, nil
		}
		progress(u.Progress)
	}
}

// PruneImages removes the images that no container uses, except those with these names. It reports whether containers can have
// images.
func (l *Launcher) PruneImages(keep []string) (able bool, err error) {
	if l.images == nil {
		return false, nil
	}
	return true, l.images.Prune(keep)
}
