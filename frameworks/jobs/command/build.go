package command

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"slices"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/builder"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// imageBuilds builds the jobs' images and sends them to the scheduler. Close it afterward.
type imageBuilds struct {
	client *api.Client
	// dir is the base folder for relative paths in the builds.
	dir string
	// env has the values of the builds' secrets.
	env []string

	// These are set at the first build.
	builder *builder.Builder
	team    string
	agents  architectures

	// images caches the result of each build. The key is the build's settings as JSON.
	images map[string]*builder.Image
	pushes []api.Push
}

func (a *app) newBuilds(l *loaded) *imageBuilds {
	b := &imageBuilds{client: a.client, dir: l.Dir}
	if l.Project != nil {
		b.env = l.Project.BuildEnv
	}
	return b
}

// sendFiles builds the jobs' images, and sends them along with the jobs' uploads. If a build fails, it sends nothing.
func (a *app) sendFiles(ctx context.Context, l *loaded, jobs []job.Spec) error {
	builds := a.newBuilds(l)
	defer builds.close()
	if err := builds.build(ctx, jobs); err != nil {
		return err
	}
	if err := a.sendUploads(ctx, l.Dir, jobs); err != nil {
		return err
	}
	return builds.send(ctx)
}

// build runs the jobs' builds. In each task, it replaces the build settings with the built image's name and digest. It sends nothing.
func (b *imageBuilds) build(ctx context.Context, jobs []job.Spec) error {
	for n := range jobs {
		for i, t := range jobs[n].Task.WithBuild() {
			if err := b.buildTask(ctx, &jobs[n], t, numbered("localhost/mezzo/"+jobs[n].Name, i)); err != nil {
				return fmt.Errorf("build %s: %w", jobs[n].Name, err)
			}
		}
	}
	return nil
}

// numbered gives each of a job's images its own local name. Without a name, the builder would drop the image from its cache.
func numbered(name string, n int) string {
	if n == 0 {
		return name
	}
	return fmt.Sprintf("%s_%d", name, n)
}

func (b *imageBuilds) open(ctx context.Context) (err error) {
	if b.builder, err = builder.Find(ctx, os.Stderr); err != nil {
		return err
	}
	stored, err := b.client.Images(ctx)
	if err != nil {
		return err
	}
	b.builder.Env = b.env
	b.team, b.images = stored.Team, map[string]*builder.Image{}
	b.agents = architecturesOf(ctx, b.client)
	return nil
}

func (b *imageBuilds) buildTask(ctx context.Context, spec *job.Spec, t *job.Task, local string) error {
	if b.builder == nil {
		if err := b.open(ctx); err != nil {
			return err
		}
	}
	build := *t.Build
	if build.Platform == "" {
		build.Platform = b.agents.platformFor(spec)
	} else if err := b.agents.check(build.Platform); err != nil {
		return err
	}
	image, err := b.image(ctx, spec.Name, local, build)
	if err != nil {
		return err
	}
	if err := b.agents.check(image.Platform); err != nil { // the base image may exist only for another platform
		return err
	}
	builtImage{team: b.team, platform: image.Platform, digest: image.ID}.giveTo(spec, t, b.agents)
	b.pushes = append(b.pushes, api.Push{Name: spec.Name, Image: image, Job: spec})
	return nil
}

// image returns a build's image, and gives it the build's tags. Builds that differ only in those run once.
func (b *imageBuilds) image(ctx context.Context, jobName, local string, build job.Build) (_ *builder.Image, err error) {
	if build.Options, err = b.withBases(ctx, jobName, local, build); err != nil {
		return nil, err
	}
	tags := build.Tags
	build.Tags, build.Bases = nil, nil
	key, _ := json.Marshal(build) // can't fail: a build has only strings
	image := b.images[string(key)]
	if image == nil {
		warn("building %s with %s", jobName, b.builder)
		if image, err = b.builder.Build(ctx, b.dir, local, build); err != nil {
			return nil, err
		}
		b.images[string(key)] = image
	}
	for _, tag := range tags {
		if err := b.builder.Tag(ctx, image, tag); err != nil {
			return nil, err
		}
	}
	return image, nil
}

// withBases builds the bases of a build, and returns its options with a context for each.
func (b *imageBuilds) withBases(ctx context.Context, jobName, local string, build job.Build) ([]string, error) {
	options := slices.Clone(build.Options)
	for n, name := range slices.Sorted(maps.Keys(build.Bases)) {
		base := *cmp.Or(build.Bases[name], &job.Build{})
		base.Platform = cmp.Or(base.Platform, build.Platform)
		image, err := b.image(ctx, name+" for "+jobName, numbered(local+"_base", n), base)
		if err != nil {
			return nil, err
		}
		options = append(options, "--build-context="+name+"=docker-image://"+image.Local)
	}
	return options, nil
}

// send uploads the image layers that the scheduler lacks. No job uses the images yet, so the scheduler may evict an
// earlier image to make room for a later one. To detect that, send then pushes the earlier images again, in reverse
// order. That second pass fails with a quota error if the images don't all fit.
func (b *imageBuilds) send(ctx context.Context) error {
	again := slices.Clone(b.pushes[:max(len(b.pushes)-1, 0)])
	slices.Reverse(again)
	for _, push := range slices.Concat(b.pushes, again) {
		if err := sendImage(ctx, b.client, push); err != nil {
			return err
		}
	}
	return nil
}

func (b *imageBuilds) close() {
	if b.builder != nil {
		b.builder.Close()
	}
}
