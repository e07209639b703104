//go:build linux

package jobs

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

const headAndWorker = `
job "pool/head" {
	task {
		cpus       = 0.1
		command    = "exec sleep 1000"
		dispatches = ["pool/worker"]
	}
	update { healthy_for = "0s" }
}
job "pool/worker" {
	type        = "batch"
	preemptible = true
	parameter "NODE" {}
	task {
		cpus    = 2
		command = "echo I am $NODE; exec sleep 1000"
	}
}`

// awaitWorkers waits until the dispatches of pool/worker match want, a space-separated list of ID:STATE.
func (u *user) awaitWorkers(want string) (all []job.DispatchStatus) {
	u.t.Helper()
	cluster.Eventually(u.t, "the workers are "+want, func() error {
		all = nil
		err := u.client.Get(u.t.Context(), "/v1/dispatches/pool/worker", &all)
		var states []string
		for _, d := range all {
			states = append(states, d.ID+":"+string(d.State))
		}
		if err != nil || strings.Join(states, " ") != want {
			return fmt.Errorf("%+v, error %w", all, err)
		}
		return nil
	})
	return all
}

func TestIdleWorkersGoFirstAndAllEndWithTheirHead(t *testing.T) {
	t.Parallel()
	c := newCluster(t, cluster.Site{Agents: 2})
	c.Start()
	_, owner := startTeam(c, "owner")
	scheduler, guest := startTeam(c, "guest")
	guest.flags = append(guest.flags, "--master="+c.Address)
	says(t, c.Mezzo("quota", "set", "owner", "--guarantee", "cpus:7.9", "--lend", "cpus:7.9", "--notice", "1h"), 0)
	file := cluster.Write(t, t.TempDir(), "pool.hcl", headAndWorker)
	says(t, guest.mezzo("job", "run", file), 0)
	for _, id := range []string{"a", "b", "c"} {
		_, err := guest.client.Dispatch(t.Context(), "pool/worker", job.Dispatch{ID: id, Parameters: map[string]string{"NODE": id}})
		must(t, err)
		guest.serving("pool/worker/dispatch-"+id, 1)
	}
	if a := guest.awaitWorkers("a:running b:running c:running")[0]; !a.Borrowing || a.Address == "" || a.Parameters["NODE"] != "a" {
		t.Errorf("the first worker is %+v", a)
	}
	cluster.Eventually(t, "the logs have all workers", func() error {
		if r := guest.mezzo("logs", "pool/worker"); r.Stdout != "dispatch-a.0 | I am a\ndispatch-b.0 | I am b\ndispatch-c.0 | I am c\n" {
			return fmt.Errorf("%s", r)
		}
		return nil
	})
	guest.prints("I am b\n", "logs", "pool/worker/dispatch-b")

	// The workers are spread over both agents, so the allocator doesn't always pick the idle worker's agent. The idle
	// marks survive a failover.
	for _, idle := range []string{"a", "b", "c"} {
		must(t, guest.client.Post(t.Context(), "/v1/idle/pool/worker", job.IdleDispatches{Idle: []string{idle}}, &job.IdleDispatches{}))
		if idle == "a" {
			scheduler.Kill()
			scheduler.Start()
		}
		before := guest.awaitWorkers("a:running b:running c:running")
		says(t, guest.mezzo("job", "status", "pool/head"), 0, "pool/worker/dispatch-"+idle+"  running (borrowing, idle)")
		ended := func() (counts []int) {
			for _, d := range before {
				counts = append(counts, len(guest.serving(d.Job, 1).Ended))
			}
			return counts
		}
		want := ended()
		want[slices.IndexFunc(before, func(d job.DispatchStatus) bool { return d.Idle })]++

		says(t, owner.run("own", `type = "batch";  task {;  cpus = 2;  command = "sleep 4";  }`), 0)
		says(t, owner.mezzo("job", "stop", "--purge", "own"), 0)
		if got := ended(); !slices.Equal(got, want) {
			t.Fatalf("with %s idle, the workers have ended %v times, want %v", idle, got, want)
		}
	}

	stopPool(guest, scheduler, file)
}

// stopPool checks that stopping the head job stops the workers a, b and c, and that stopping the whole group stops new workers.
func stopPool(guest *user, scheduler *cluster.Jobs, file string) {
	t := guest.t
	says(t, guest.mezzo("job", "stop", "--detach", "pool/head"), 0)
	scheduler.Kill()
	scheduler.Start()
	guest.awaitWorkers("a:ended b:ended c:ended")

	for _, stop := range [][]string{{"job", "stop", "pool/"}, {"job", "stop", "--purge", "pool/"}} {
		says(t, guest.mezzo("job", "run", file), 0)
		d := ok(guest.client.Dispatch(t.Context(), "pool/worker", job.Dispatch{Parameters: map[string]string{"NODE": "d"}}))(t)
		guest.await(d.Job, "running", func(s api.Status) bool { return s.Serving == 1 })
		says(t, guest.mezzo(stop...), 0, d.Job)
	}
	says(t, guest.mezzo("job", "status"), 0, "No jobs")
}
