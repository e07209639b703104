package command

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/compose"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

// builtKey begins the keys in Meta that say which built image stands for the name of an image. Compose remembers that
// in the machine's image store. Here it's in the job's version, so it holds for teammates, and a rollback undoes it.
const builtKey = "built "

// builtImage is an image that the schedulers keep. In Meta, it's written as "TEAM PLATFORM DIGEST".
type builtImage struct{ team, platform, digest string }

// giveTo replaces a task's build with the image.
func (i builtImage) giveTo(spec *job.Spec, t *job.Task, agents architectures) {
	if t.Image != job.UnbuiltImage {
		note := map[string]string{builtKey + compose.ImageName(t.Image): i.team + " " + i.platform + " " + i.digest}
		spec.Meta = job.Merge(spec.Meta, note)
	}
	agents.constrain(spec, i.platform)
	t.Build, t.Image = nil, job.ClusterImage{Team: i.team, Name: spec.Name, Digest: i.digest}.String()
}

// deployedBuilds returns the built images in the current versions of some jobs, by the names that they stand for.
func (a *app) deployedBuilds(ctx context.Context, jobs []job.Spec) (map[string]builtImage, error) {
	built := map[string]builtImage{}
	for n := range jobs {
		if len(namedBuilds(&jobs[n])) == 0 {
			continue
		}
		var history []api.Revision
		err := a.client.Get(ctx, "/v1/history/"+url.PathEscape(jobs[n].Name), &history)
		if err != nil && !leader.IsStatus(err, http.StatusNotFound) && !leader.IsStatus(err, http.StatusForbidden) {
			return nil, fmt.Errorf("look up the image of %s: %w", jobs[n].Name, err)
		}
		if len(history) > 0 {
			maps.Copy(built, builtImages(&history[len(history)-1].Spec))
		}
	}
	return built, nil
}

func builtImages(spec *job.Spec) map[string]builtImage {
	built := map[string]builtImage{}
	for key, value := range spec.Meta {
		if name, isBuilt := strings.CutPrefix(key, builtKey); isBuilt && len(strings.Fields(value)) == 3 {
			parts := strings.Fields(value)
			built[name] = builtImage{team: parts[0], platform: parts[1], digest: parts[2]}
		}
	}
	return built
}

// namedBuilds returns a job's tasks that have both a build and the name of an image.
func namedBuilds(spec *job.Spec) (tasks []*job.Task) {
	for _, t := range spec.Task.WithBuild() {
		if t.Image != job.UnbuiltImage {
			tasks = append(tasks, t)
		}
	}
	return tasks
}

// skipNeedlessBuilds decides, as Compose does, about each task that has both a build and an image. The task keeps an image
// that was built for that name earlier, unless it has to pull. Otherwise, it gets the registry's. If there is none, its build stays.
func (a *app) skipNeedlessBuilds(ctx context.Context, jobs []job.Spec, pull bool) error {
	built, err := a.deployedBuilds(ctx, jobs)
	if err != nil {
		return err
	}
	agents := sync.OnceValue(func() architectures { return architecturesOf(ctx, a.client) })
	var kept, pulled []string
	for n := range jobs {
		for _, t := range namedBuilds(&jobs[n]) {
			if image, isBuilt := built[compose.ImageName(t.Image)]; isBuilt && !t.ForcePull && !pull {
				image.giveTo(&jobs[n], t, agents())
				kept = append(kept, jobs[n].Name)
			}
		}
	}
	missing := a.missingImages(ctx, jobs)
	for n := range jobs {
		for _, t := range namedBuilds(&jobs[n]) {
			if problem, isMissing := missing[t.Image]; isMissing {
				warn("note: %s needs a build, because agents can't get the image %s: %s", jobs[n].Name, t.Image, job.OneLine(problem))
			} else {
				t.Build, pulled = nil, append(pulled, jobs[n].Name)
			}
		}
	}
	if len(kept) > 0 {
		warn("note: keeping the image that was built earlier for %s; to build it again, pass --build", strings.Join(kept, ", "))
	}
	if len(pulled) > 0 {
		warn("note: agents pull the image of %s; to build it instead, pass --build", strings.Join(pulled, ", "))
	}
	return nil
}

// missingImages says why agents can't get the images that could also be built. Only agents have the credentials and mirrors.
func (a *app) missingImages(ctx context.Context, jobs []job.Spec) (problems map[string]string) {
	jobs = slices.DeleteFunc(slices.Clone(jobs), func(s job.Spec) bool { return len(namedBuilds(&s)) == 0 })
	for n := range jobs {
		jobs[n].Task.Uploads, jobs[n].Task.Build = nil, nil // they haven't been packed or built yet
	}
	if len(jobs) > 0 {
		_ = a.client.Post(ctx, "/v1/missing-images", job.Submission{Jobs: jobs}, &problems) // the real request reports a refusal
	}
	return problems
}
