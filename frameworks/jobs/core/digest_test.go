package core

import (
	"cmp"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/pull"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/container/jobproto"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

var oldImage, newImage = "sha256:" + strings.Repeat("1", 64), "sha256:" + strings.Repeat("2", 64)

// digestOf returns the digest of the image that a task has got.
func (w *world) digestOf(p *process) string {
	if digest := p.Version.Spec.Task.ImageDigest; digest != jobproto.LookUpDigest {
		return cmp.Or(digest, w.registry.digests[p.Instance.Agent])
	}
	return w.registry.digests[p.Instance.Agent]
}

func (w *world) digestLabel(id string) *mesos.Labels {
	if p := w.tasks[id]; p != nil && w.registry.digests[p.Instance.Agent] != "" {
		return &mesos.Labels{Labels: []*mesos.Label{{Key: new(jobproto.ImageDigestLabel), Value: new(w.digestOf(p))}}}
	}
	return nil
}

// runsOnly checks that there are n tasks, and that all have the image with a digest.
func (w *world) runsOnly(n int, digest string) {
	w.Helper()
	got := map[string]int{}
	for _, p := range w.tasks {
		got[w.digestOf(p)]++
	}
	if !maps.Equal(got, map[string]int{digest: n}) {
		w.Fatalf("the tasks run %v, want %d with %s", got, n, digest)
	}
}

const taggedService = `job "web" { count = %d; task { image = "app"; cpus = 1 } }`

func TestFirstInstanceDecidesTheDigest(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "a", "b")
	w.registry.digests = map[string]string{"a0": oldImage, "a1": newImage}
	w.submit(taggedService, 4)
	w.pass(30)
	j := w.state.Job("web")
	digest := j.Spec().Task.ImageDigest
	w.runsOnly(4, digest)
	if len(j.Versions) != 1 || j.Deployment.Phase != job.Succeeded || j.LastFailure != nil {
		t.Errorf("got %+v", j)
	}
	w.restart()
	w.submit(taggedService, 6)
	w.pass(30)
	w.runsOnly(6, digest)
	w.checkStore()
}

func TestInvalidDigestIsIgnored(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "a")
	w.registry.digests = map[string]string{"a0": "sha256:../other"}
	w.submit(taggedService, 1)
	w.pass(5)
	w.Surveyed("web", map[string]job.Digests{w.state.Instances("web")[0].ID: {"app": "latest"}})
	if w.step(); w.state.Job("web").Spec().Task.ImageDigest != "" {
		t.Errorf("got %+v", w.state.Job("web").Spec().Task)
	}
}

func TestStoredJobTakesTheDigestThatRuns(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "a", "b")
	w.submit(taggedService, 2)
	w.pass(30)
	before := slices.Sorted(maps.Keys(w.tasks))
	survey := func(first, second, wantDigest, wantMixed string) {
		t.Helper()
		w.Surveyed("web", map[string]job.Digests{before[0]: {"app": first}, before[1]: {"app": second}})
		w.pass(30)
		j, now := w.state.Job("web"), slices.Sorted(maps.Keys(w.tasks))
		if j.Spec().Task.ImageDigest != wantDigest || j.MixedImage() != wantMixed || !slices.Equal(now, before) {
			t.Fatalf("got the digest %q, the mixed image %q, and the tasks %v", j.Spec().Task.ImageDigest, j.MixedImage(), now)
		}
	}
	survey(oldImage, "", "", "")
	survey(oldImage, newImage, "", "app")
	survey(oldImage, oldImage, oldImage, "")
	w.submit(taggedService, 2)
	if n := w.state.Job("web").Current().Number; n != 1 {
		t.Errorf("the same file has made version %d", n)
	}
	w.checkStore()
}

func TestNewInstanceDoesNotDecideForRunningOnes(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "a")
	w.submit(taggedService, 1)
	w.pass(30)
	w.registry.digests = map[string]string{"a0": newImage}
	w.submit(taggedService, 2)
	if w.pass(30); w.state.Job("web").Spec().Task.ImageDigest != "" {
		t.Errorf("got %+v", w.state.Job("web").Spec().Task)
	}
}

func TestCronJobPullsForEachRun(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "a")
	w.submit(`job "tick" { type = "batch"; cron { schedule = "* * * * *" } task { image = "app"; force_pull = true; command = "true" } }`)
	w.pass(30)
	for _, digest := range []string{oldImage, newImage} {
		w.registry.digests = map[string]string{"a0": digest}
		w.pass(60)
		if j := w.state.Job("tick"); !reflect.DeepEqual(j.LastRun().Digests, job.Digests{"app": digest}) || j.Spec().Task.ImageDigest != "" {
			t.Fatalf("want a run with %s, got %+v", digest, j)
		}
	}
	w.checkStore()
}

func TestInstancesOfARunHaveOneImage(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "a", "b")
	w.registry.digests = map[string]string{"a0": oldImage, "a1": newImage}
	w.submit(`job "tick" { type = "batch"; count = 4; cron { schedule = "* * * * *" } task { image = "app"; force_pull = true; cpus = 3 } }`)
	w.pass(90)
	w.runsOnly(4, w.state.Job("tick").LastRun().Digests["app"])
}

func TestLookups(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		image, more string
		registry    registry
		want        pull.Answer
	}{
		"found":      {image: "app", registry: registry{digests: map[string]string{"a0": oldImage}}, want: pull.Answer{Digest: oldImage}},
		"lost":       {image: "typo", want: pull.Answer{Problem: "no such tag", Failed: true}},
		"old agents": {image: "app", want: pull.Answer{Problem: "the agent is too old to say; upgrade it"}},
		"one agent hangs": {
			image: "app", registry: registry{stalled: []string{"a0"}, digests: map[string]string{"a1": newImage}},
			want: pull.Answer{Digest: newImage},
		},
		"constraint": {
			image: "app", more: `constraint "rack" { is = "b" }`,
			registry: registry{digests: map[string]string{"a0": oldImage, "a1": newImage}}, want: pull.Answer{Digest: newImage},
		},
		"no agent": {
			image: "app", more: `constraint "rack" { is = "c" }`, want: pull.Answer{Problem: "no agent was available to ask"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t, "a", "b")
			w.registry = c.registry
			w.pass(1)
			v := &job.Version{Spec: w.parse(`job "web" { task { image = "` + c.image + `" } ` + c.more + ` }`).Jobs[0]}
			var got []pull.Answer
			w.Queue.Pulls.LookUp(v, &v.Spec.Task, func(a pull.Answer) { got = append(got, a) })
			if w.pass(10); !slices.Equal(got, []pull.Answer{c.want}) || len(w.tasks) > 0 || w.last.Wanting {
				t.Errorf("got %+v, want %+v; %d tasks are left", got, c.want, len(w.tasks))
			}
		})
	}
}

// A pull before a move goes only to the move's target, and doesn't outlast the master, which may have lost its task.
func TestPullOnOneAgent(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "a", "b")
	w.registry = registry{stalled: []string{"a1"}, digests: map[string]string{"a0": oldImage}}
	w.pass(1)
	v := &job.Version{Spec: w.parse(`job "web" { task { image = "app" } }`).Jobs[0]}
	var got []pull.Answer
	w.Queue.Pulls.PullOn("a1", v, &v.Spec.Task, func(a pull.Answer) { got = append(got, a) })
	if w.pass(10); len(got) > 0 || len(w.tasks) != 1 {
		t.Fatalf("while its agent pulls, the answers are %v, and there are %d tasks", got, len(w.tasks))
	}
	if w.Disconnected(); !slices.Equal(got, []pull.Answer{{}}) {
		t.Errorf("without the master, the answers are %v", got)
	}
}
