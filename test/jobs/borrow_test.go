//go:build linux

package jobs

import (
	"fmt"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// sleepers is the body of a batch job without retries, whose instances take one CPU each, and exit with 0 on SIGTERM.
func sleepers(count int, more ...string) string {
	return fmt.Sprintf(`type = "batch";  count = %d;  %s;  task {;  cpus = 1;  command = "trap 'exit 0' TERM; sleep 1000 & wait";  }`, count, strings.Join(more, "\n"))
}

// startTeam starts a separate scheduler for a team. The team's role has the same name as the team.
func startTeam(c *cluster.Cluster, name string) (*cluster.Jobs, *user) {
	s := c.NewJobs(fmt.Sprintf("team %q {\nrole = %[1]q\nuser = \"root\"\n}", name))
	s.Start()
	s.AwaitLog("msg=subscribed")
	return s, newUser(c.T, leader.Login{}, s)
}

func TestBorrowersGiveBackAndRunAgain(t *testing.T) {
	t.Parallel()
	c := newCluster(t, cluster.Site{Agents: 1})
	c.Start()
	_, owner := startTeam(c, "owner")
	scheduler, guest := startTeam(c, "guest")
	says(t, c.Mezzo("quota", "set", "owner", "--guarantee", "cpus:4", "--lend", "cpus:4", "--notice", "1h"), 0)
	says(t, guest.run("idle", sleepers(1, "preemptible = true"), "--detach"), 0)
	idle := guest.serving("idle", 1).Instances[0]
	says(t, guest.run("busy", sleepers(3, "preemptible = true"), "--detach"), 0)
	guest.serving("busy", 3)
	says(t, guest.mezzo("job", "status", "busy"), 0, "running (borrowing)")

	// The allocator would preempt the youngest task. The scheduler picks by priority instead, and doesn't wait for the deadline.
	says(t, guest.run("idle", sleepers(1, "preemptible = true", "priority = -1"), "--detach"), 0)
	if now := guest.serving("idle", 1).Instances[0]; now.ID != idle.ID {
		t.Fatalf("a new priority has replaced %s with %s", idle.ID, now.ID)
	}
	says(t, owner.run("first", sleepers(1), "--detach"), 0)
	owner.serving("first", 1)
	guest.serving("idle", 0)
	if busy := guest.serving("busy", 3); len(busy.Ended) > 0 {
		t.Fatalf("%s was stopped, too", busy.Ended[0].ID)
	}

	// If the borrowing tasks' scheduler is down, the master kills the tasks itself. A single notice to return resources
	// frees enough for all of the owner's instances.
	scheduler.Kill()
	says(t, c.Mezzo("quota", "set", "owner", "--lend", "cpus:4", "--notice", "4s"), 0)
	says(t, owner.run("rest", sleepers(5), "--detach"), 0)
	cluster.Eventually(t, "the owner asks for the rest of its guarantee", func() error {
		var shares struct{ Roles []allocator.Share }
		err := c.Get("/shares", &shares)
		for _, role := range shares.Roles {
			if role.Role == "owner" && len(role.Waiters) == 1 && role.Waiters[0].Wants["cpus"] == 3 {
				return nil
			}
		}
		return fmt.Errorf("%+v, error %w", shares, err)
	})
	owner.await("rest", "taking back", func(s api.Status) bool { return strings.Contains(s.Waiting, "is being taken back") })
	owner.serving("rest", 3)
	scheduler.Start()
	guest.await("busy", "requeued", func(s api.Status) bool { return len(s.Ended) == 3 })

	says(t, owner.mezzo("job", "stop", "first"), 0)
	says(t, owner.mezzo("job", "stop", "rest"), 0)
	for name, count := range map[string]int{"idle": 1, "busy": 3} {
		if s := guest.serving(name, count); s.LastRun().Phase != job.Running || s.LastRun().Succeeded > 0 || s.LastFailure != nil {
			t.Errorf("%s has the run %+v, and the failure %+v", name, s.LastRun(), s.LastFailure)
		}
	}
}
