package core

import (
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/container/syncproto"
)

func TestUploadsAreOrdered(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "a")
	deploy := func(digit string) job.Version {
		w.submit(`job "web" {
			task {
				image = "app"
				upload "src" {
					path   = "/code"
					sync   = true
					digest = "sha256:%s"
				}
				volume "/code" { name = "code" }
			}
		}`, strings.Repeat(digit, 64))
		return *w.Job("web").Current()
	}
	first := deploy("1")
	w.pass(30)
	second := deploy("2")
	if first.Sync != (syncproto.Order{Deployed: first.Time.UnixNano()}) || second.Sync.Deployed <= first.Sync.Deployed {
		t.Errorf("got the orders %+v and %+v", first.Sync, second.Sync)
	}
	w.done(w.Rollback("web", job.Rollback{Version: first.Number}))
	back := w.Job("web").Current()
	if back.Sync.Deployed <= second.Sync.Deployed || back.Sync.Restores != first.Sync.Deployed {
		t.Errorf("after %+v and %+v, the rollback has the order %+v", first.Sync, second.Sync, back.Sync)
	}
	if back.Revision == first.Revision {
		t.Error("the rollback keeps the first version's instances, so no launch brings the old files back")
	}
}

// syncedTask is the body of a task whose upload updates a volume.
var syncedTask = `image = "app"
	upload "src" { path = "/code"; sync = true; digest = "sha256:` + strings.Repeat("1", 64) + `" }
	volume "/code" { name = "code" }`

// launchedOrder returns the order with which a job's latest instance was launched.
func launchedOrder(w *world, name string) syncproto.Order {
	instances := w.cache.Jobs[name].Instances
	return w.tasks[instances[len(instances)-1].ID].Version.Sync
}

func TestOnlyDeploymentsFailAtConflicts(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "a")
	w.submit(`job "web" { task { %s } }`, syncedTask)
	w.pass(60)
	first := launchedOrder(w, "web")
	if first.Deployed == 0 || first.Restores != 0 {
		t.Fatalf("the deployment has the order %+v", first)
	}
	w.done(w.Submit(job.Submission{Kill: []string{w.cache.Jobs["web"].Instances[0].ID}}))
	w.pass(60)
	if got, want := launchedOrder(w, "web"), (syncproto.Order{Deployed: first.Deployed, Restores: first.Deployed}); got != want {
		t.Errorf("the replacement has the order %+v, want %+v", got, want)
	}
}

func TestDispatchesKeepTheOrderOfTheirJob(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "a")
	w.submit(`job "report" { type = "batch"; parameter "N" { default = "1" } task { %s } }`, syncedTask)
	w.pass(30)
	d, err := w.Dispatch("report", job.Dispatch{ID: "one"}, "")
	w.must(err)
	if got, want := w.Job(d.Job).Current().Sync, w.Job("report").Current().Sync; got != want || want.Deployed == 0 {
		t.Errorf("the dispatch has the order %+v, want %+v", got, want)
	}
}
