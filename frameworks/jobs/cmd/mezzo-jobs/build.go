package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/builder"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// imageBuilds builds the jobs' images and sends them to the scheduler. Close it afterward.
type imageBuilds struct {
	client *api.Client
	// dir is the base folder for relative paths in the builds.
	dir string

	// These are set at the first build.
	builder *builder.Builder
	team    string
	agents  architectures

	// images caches the result of each build. The key is the build's settings as JSON.
	images map[string]*builder.Image
	pushes []api.Push
}

// sendFiles builds the jobs' images, and sends them along with the jobs' uploads. If a build fails, it sends nothing.
func sendFiles(ctx context.Context, a *app, dir string, jobs []job.Spec) error {
	builds := &imageBuilds{client: a.client, dir: dir}
	defer builds.close()
	if err := builds.build(ctx, jobs); err != nil {
		return err
	}
	if err := a.sendUploads(ctx, dir, jobs); err != nil {
		return err
	}
	return builds.send(ctx)
}

// skipPulledBuilds removes the build from each task that also names an image, so that agents pull that image instead.
func skipPulledBuilds(jobs []job.Spec) {
	var names []string
	for n := range jobs {
		for _, t := range jobs[n].Task.WithBuild() {
			if t.Image != job.UnbuiltImage {
				t.Build, names = nil, append(names, jobs[n].Name)
			}
		}
	}
	if len(names) > 0 {
		warn("note: agents pull the image of %s; to build it instead, pass --build", strings.Join(names, ", "))
	}
}

// build runs the jobs' builds. In each task, it replaces the build settings with the built image's name and digest. It sends nothing.
func (b *imageBuilds) build(ctx context.Context, jobs []job.Spec) error {
	for n := range jobs {
		for _, t := range jobs[n].Task.WithBuild() {
			if err := b.buildTask(ctx, &jobs[n], t); err != nil {
				return fmt.Errorf("build %s: %w", jobs[n].Name, err)
			}
		}
	}
	return nil
}

func (b *imageBuilds) open(ctx context.Context) (err error) {
	if b.builder, err = builder.Find(os.Stderr); err != nil {
		return err
	}
	stored, err := b.client.Images(ctx)
	if err != nil {
		return err
	}
	b.team, b.images = stored.Team, map[string]*builder.Image{}
	b.agents = architecturesOf(ctx, b.client)
	return nil
}

func (b *imageBuilds) buildTask(ctx context.Context, spec *job.Spec, t *job.Task) error {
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
	key, _ := json.Marshal(build) // can't fail: a build has only strings
	image := b.images[string(key)]
	if image == nil {
		warn("building %s with %s", spec.Name, b.builder)
		var err error
		if image, err = b.builder.Build(ctx, b.dir, "localhost/mezzo/"+spec.Name, build); err != nil {
			return err
		}
		b.images[string(key)] = image
	}
	if err := b.agents.check(image.Platform); err != nil { // the base image may exist only for another platform
		return err
	}
	b.agents.constrain(spec, image.Platform)
	t.Build, t.Image = nil, job.ClusterImage{Team: b.team, Name: spec.Name, Digest: image.ID}.String()
	b.pushes = append(b.pushes, api.Push{Name: spec.Name, Image: image, Job: spec})
	return nil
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
