package core

import (
	"bytes"
	"encoding/json"
	"fmt"
	"runtime"
	"strings"
	"testing"
	"time"
	"weak"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/cache"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/step"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// Each job that uses a secret gets a version with a copy of it.
func TestSecretCannotMakeHugeChange(t *testing.T) {
	t.Parallel()
	w, jobs := newWorld(t), ""
	secret := func(size int) job.Submission {
		return job.Submission{Secrets: map[string][]byte{"s": bytes.Repeat([]byte("x"), size)}}
	}
	w.done(w.Submit(secret(1)))
	for n := range 100 {
		jobs += fmt.Sprintf(`job "%d" { count = 0; task { command = "x"; secret "s" { env = "S" } } }`, n)
	}
	w.submit("%s", jobs)
	_, err := w.Submit(secret(job.MaxSize))
	w.contains(err, "100 jobs would have more than 8 MiB")
	w.equal(w.Full(), "false")

	_, err = w.Submit(secret(10 << 10))
	w.must(err)
	w.equal(w.Full(), "true")
	w.step()
	w.equal(fmt.Sprint(w.Full(), w.state.Job("99").Stable), "false 2")
}

func TestOnlyAddressesAreStoredAsAddresses(t *testing.T) {
	w := deployed(t, "")
	id, long := step.Sorted(w.tasks)[0].Instance.ID, strings.Repeat("x", 1<<20)
	for _, c := range [][2]string{{long, ""}, {"10.0.0.1", "10.0.0.1"}, {"fd00::1", "fd00::1"}, {"fd00::2%" + long, "fd00::1"}} {
		w.Update(&mesos.TaskStatus{
			TaskId: &mesos.TaskID{Value: &id}, State: mesos.TaskState_TASK_RUNNING.Enum(),
			ContainerStatus: &mesos.ContainerStatus{NetworkInfos: []*mesos.NetworkInfo{{IpAddresses: []*mesos.NetworkInfo_IPAddress{{IpAddress: &c[0]}}}}},
		})
		w.equal(fmt.Sprintf("%.50s", w.cache.Instances[id].IP), c[1])
	}
}

// Ports, checks and updates make instances take more memory than their number says.
func TestJobsAndInstancesShareMemory(t *testing.T) {
	t.Parallel()
	ports := ""
	for n := range 32 {
		ports += fmt.Sprintf(`; port "p%061d" {}`, n)
	}
	spec := func(name, task, more string) string {
		return fmt.Sprintf(`job %q { count = 10000; task { command = "x"%s } %s }`, name, task, more)
	}
	const port, twice = `; port "http" {}`, "update { max_surge = 10000 }"
	for _, text := range []string{spec("a", ports, ""), spec("a", port, twice) + spec("b", port, twice)} {
		w := newWorld(t)
		_, err := w.Submit(w.parse(text))
		w.contains(err, "a team can have 64 MiB")
	}
	newWorld(t).submit("%s", spec("a", port, "")+spec("b", port, "")+spec("c", port, ""))
}

func liveHeap() int {
	var m runtime.MemStats
	runtime.GC()
	runtime.GC() // empties the pools
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc) //nolint:gosec // it fits
}

// Short items take many times more memory than JSON.
func TestListsAndMapsCountAsTheirMemory(t *testing.T) { //nolint:paralleltest // it measures the process
	list := func(item string) string { return "[" + strings.Repeat(item+",", 16) + item + "]" } // one more than a power of two
	w := newWorld(t)
	measure := func(fields string) (taken, counted int) {
		before, versions := liveHeap(), make([]*job.Version, 200)
		for n := range versions {
			versions[n] = &job.Version{}
			w.must(json.Unmarshal([]byte(`{"name": "a", `+fields+`}`), &versions[n].Spec))
			w.must(versions[n].Spec.Normalize())
		}
		return (liveHeap() - before) / len(versions), cache.SizeOf(versions) / len(versions)
	}
	const plain = `"task": {"command": "x"}`
	measure(plain) // fills the caches of package json
	plainTaken, plainCounted := measure(plain)
	for name, fields := range map[string]string{
		"constraints": plain + `, "constraint": ` + list(`{"attribute": "a", "is": "b"}`),
		"affinities":  plain + `, "affinity": ` + list(`{"attribute": "a", "is": "b"}`),
		"downloads":   `"task": {"command": "x", "fetch": ` + list(`{}`) + `}`,
		"secrets":     `"task": {"command": "x", "secret": ` + list(`{"env": "A"}`) + `}`,
		"volumes":     `"task": {"command": "x", "volume": ` + list(`{"path": "a", "name": "b", "options": {"": ""}}`) + `}`,
		"texts":       `"task": {"command": "x", "networks": ` + list(`""`) + `}, "spread": ` + list(`""`),
		"maps":        `"task": {"command": "x", "env": {"A": ""}, "labels": {"": ""}, "files": {"": ""}, "env_aliases": {"A": ""}}`,
	} {
		taken, counted := measure(fields)
		if taken, counted = taken-plainTaken, counted-plainCounted; taken > counted*5/4 {
			t.Errorf("%s: they add %d bytes to a version, but count as %d", name, taken, counted)
		}
	}
}

// Nothing counts a purged job, so the lists that it has waited in must not keep it in memory.
func TestPurgedJobsAreFreed(t *testing.T) {
	t.Parallel()
	w, jobs := newWorld(t, "a"), ""
	for n := range 20 {
		jobs += fmt.Sprintf(`job "%d" { task { command = "x"; cpus = 9999 } }`, n)
	}
	w.submit("%s", jobs)
	w.pass(1)
	purged := weak.Make(w.cache.Jobs["0"])
	w.done(w.Submit(job.Submission{Stop: []string{"0"}, Purge: true}))
	w.Step() // without new offers
	if runtime.GC(); purged.Value() != nil {
		t.Error("the job is still in memory")
	}
	runtime.KeepAlive(w)
}

// A rollback copies the previous version. If the team has no room for that copy, a failed update must not roll back.
func TestAutomaticRollbackNeedsRoom(t *testing.T) {
	w := deployed(t, "")
	w.web(3, "false", "")
	w.cache.Jobs["web"].Size = cache.MaxHistory
	w.pass(40)
	web := w.state.Job("web")
	w.equal([]any{web.Current().Number, web.Deployment.Phase, w.serving("web")}, "[2 failed map[v1:3]]")
	w.contains(web.Deployment.Message, "no room to roll back")
}

// With group_by, each job looks at all agents, however few of them are offered.
func TestOneOfferCanTakeSeveralSteps(t *testing.T) {
	t.Parallel()
	w := newWorld(t, make([]string, 100)...)
	w.pass(1)
	for n := range 3 {
		w.submit(`job "%d" { task { command = "x" } %s }`, n, strings.Repeat(`constraint "hostname" { group_by = 1 }`, 32))
	}
	w.Queue.Offered(fleet.Offer{ID: "offer", Agent: *w.list()[0]})
	w.equal(len(w.Step().Answers), "0")
	w.step()
	w.equal(w.launches, "3")
}

func TestCostlyPlacerIsUsedForManyLaunches(t *testing.T) {
	t.Parallel()
	w := newWorld(t, make([]string, 100)...)
	w.pass(1)
	w.submit(`job "a" { count = 50; task { command = "x" } %s }`, strings.Repeat(`constraint "hostname" { group_by = 1 }`, 32))
	for _, a := range w.list() {
		w.Queue.Offered(fleet.Offer{ID: a.ID, Agent: *a})
	}
	w.Step()
	w.Step()
	w.equal(len(w.cache.Jobs["a"].Instances), "50")
}

func TestLongSchedulesTakeTurns(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	for n := range 3 {
		w.submit(`job "%d" { type = "batch"; task { command = "x" } cron { schedule = "%s* * * * *" } }`, n, strings.Repeat("1,", 30_000))
	}
	w.Advance(w.time.Add(time.Minute))
	w.Step()
	w.equal([]int{w.cache.Jobs["0"].LastRun().Number, w.cache.Jobs["2"].LastRun().Number}, "[1 0]")
}

// A team can restart its core by removing its framework, and hold up the list of agents with its own requests to the master.
func TestSystemJobsCountBeforeAgentsAreListed(t *testing.T) {
	t.Parallel()
	const system = `job %q { type = "system"; task { command = "x" } }`
	w := newWorld(t, "r")
	w.SetAgents(w.list())
	w.submit(system, "old")
	w.restart()
	_, err := w.Submit(w.parse(fmt.Sprintf(system, "new")))
	w.contains(err, fleet.Unlisted)
	w.equal(w.most(w.cache.Jobs["old"].Spec()), "1")
}

func TestLargeTeamFitsIntoItsQuota(t *testing.T) {
	t.Parallel()
	w, jobs := newWorld(t), ""
	for n := range 20 {
		jobs += fmt.Sprintf(`job "%d" { count = 10000; task { command = "x"; port "http" {} } }`, n)
	}
	for _, c := range []struct {
		quota int64
		fits  bool
	}{{256 << 20, false}, {512 << 20, true}} {
		w.Quota = c.quota
		_, planned := w.Planner()(w.state, w.parse(jobs), func() error { return nil })
		if _, err := w.Submit(w.parse(jobs)); (err == nil) != c.fits || (planned == nil) != c.fits {
			t.Errorf("with %d MiB, the plan gets %v, and the submission %v", c.quota>>20, planned, err)
		}
	}
}
