//go:build linux

package jobs

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// keptFull returns a cluster of two agents with 4 CPUs each, and no quotas. Team a fills it with one-CPU tasks, and has
// thousands more waiting. The tasks end one at a time, too slowly for a framework to collect free resources by holding offers.
func keptFull(t *testing.T) (c *cluster.Cluster, teamB *user) {
	t.Helper()
	c = newCluster(t, cluster.Site{Agents: 2})
	c.Start()
	s := c.NewJobs("team \"a\" {\nrole = \"a\"\nuser = \"root\"\n}\nteam \"b\" {\nrole = \"b\"\nuser = \"root\"\n}")
	s.Start()
	s.AwaitLog("msg=subscribed")
	u := newUser(t, leader.Login{}, s)
	const small = `type = "batch";  count = 5000;  max_parallel = 20;  task {;  cpus = 1;  command = "sleep $((8 + MEZZO_INDEX % 8 * 2))";  }`
	says(t, u.run("small", small, "--detach", "--team=a"), 0)
	u.await("small?team=a", "fills the cluster", func(s api.Status) bool { return s.Serving == 8 })
	u.flags = append(u.flags, "--team=b")
	return c, u
}

func awaitGang(u *user, name string) {
	u.t.Helper()
	u.await(name+"?team=b", "runs", func(s api.Status) bool { return s.Serving == 2 })
}

// The gang needs three quarters of the cluster, which is more than its team's fair share.
func TestGangStartsWhileAnotherTeamKeepsTheClusterFull(t *testing.T) {
	t.Parallel()
	_, u := keptFull(t)
	says(t, u.run("big", `type = "batch";  gang = true;  count = 2;  task {;  cpus = 3;  command = "sleep 1000";  }`, "--detach"), 0)
	awaitGang(u, "big")
}

func TestRunStartsWhileAnotherTeamKeepsTheClusterFull(t *testing.T) {
	t.Parallel()
	c, _ := keptFull(t)
	says(t, c.Mezzo("run", "--role=b", "--cpus=3", "--constraint=rack=r1", "--", "echo ran"), 0, "ran")
}

func TestMpirunStartsWhileAnotherTeamKeepsTheClusterFull(t *testing.T) {
	t.Parallel()
	c, _ := keptFull(t)
	says(t, c.Mezzo("mpirun", "--role=b", "--mpiexec=mpiexec.mpich", "-n=2", "--per-agent=1", "--cpus=3", "--", "echo", "ran"), 0, "ran\nran\n")
}
