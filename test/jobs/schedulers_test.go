//go:build linux

package jobs

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team/group"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

const (
	rootTeam = `team "default" { user = "root" }`
	sleeper  = `task { command = "exec sleep 1000" };  ` + quick
)

// startGroup starts schedulers at once, and returns them in the order in which they are listed.
func startGroup(c *cluster.Cluster, n int, settings string) (all []*cluster.Jobs) {
	key, peers := cluster.RaftKey(c.T, c.T.TempDir()), make([]string, n)
	for i := range peers {
		peers[i] = cluster.FreeAddress(c.T)
	}
	slices.Sort(peers)
	for i, address := range peers {
		all = append(all, c.NewJobs(fmt.Sprintf("raft_listen = %q\nraft_key_file = %q\nraft_peers = [\"%s\"]\n%s", address, key, strings.Join(peers, `", "`), settings)))
		all[i].Start()
	}
	return all
}

// leader waits until all schedulers vote, and returns which one leads.
func (u *user) leader() (n int) {
	u.t.Helper()
	cluster.Eventually(u.t, "all schedulers vote", func() error {
		var members []group.Member
		err := u.client.Get(u.t.Context(), "/v1/members", &members)
		n = slices.IndexFunc(members, func(m group.Member) bool { return m.Role == "leader" })
		if n < 0 || slices.ContainsFunc(members, func(m group.Member) bool { return m.Role != "leader" && m.Role != "follower" }) {
			return fmt.Errorf("%v %v", members, err)
		}
		return nil
	})
	return n
}

// grows scales the job a, which must keep its first instance.
func (u *user) grows(n int, first string) {
	u.t.Helper()
	says(u.t, u.run("a", fmt.Sprintf("count = %d;  %s", n, sleeper)), 0)
	if got := ids(u.serving("a", n)); got[0] != first {
		u.t.Fatalf("%s was replaced: %v", first, got)
	}
}

func TestSeveralSchedulers(t *testing.T) {
	t.Parallel()
	c := newCluster(t, cluster.Site{NoAuthorizer: true})
	c.Start()
	all := startGroup(c, 3, rootTeam)
	u := newUser(t, leader.Login{}, all...)
	n := u.leader()
	follower := newUser(t, leader.Login{}, all[(n+1)%3])
	says(t, follower.run("a", sleeper), 0)
	keepsAnswersFromWebPages(t, all[n], all[(n+1)%3])
	first := ids(u.serving("a", 1))[0]

	t.Log("the leader freezes, and wakes up")
	all[n].Signal(syscall.SIGSTOP)
	defer func() { syscall.Kill(all[n].PID(), syscall.SIGCONT) }()
	follower.grows(2, first)
	all[n].Signal(syscall.SIGCONT)
	all[n].AwaitLog("no longer the leader")
	u.grows(3, first)

	t.Log("the founder loses its disk")
	all[0].Kill()
	says(t, u.mezzo("job", "scheduler", "recover", all[0].Config), 1, "majority isn't lost")
	must(t, os.RemoveAll(all[0].DataDir))
	all[0].Start()
	u.leader()
	u.grows(4, first)
	founder := newUser(t, leader.Login{}, all[0])
	cluster.Eventually(t, "the founder has caught up", func() error { // until then, it lists no endpoints
		_, err := founder.client.Watch(t.Context(), "a", "")
		return err
	})

	t.Log("the majority is lost")
	all[1].Kill()
	all[2].Kill()
	if s, err := u.client.Watch(t.Context(), "a", ""); err != nil || len(s.Endpoints) < 3 {
		t.Errorf("discovery without a leader: %v %v", s, err)
	}
	all[0].Kill()
	says(t, u.mezzo("job", "scheduler", "recover", all[0].Config), 0)
	must(t, os.RemoveAll(all[1].DataDir))
	for _, s := range all {
		s.Start()
	}
	cluster.Eventually(t, "one joins, and one is a stranger", func() error {
		if r := u.mezzo("job", "scheduler", "members"); !strings.Contains(r.Stdout, "follower") || !strings.Contains(r.Stdout, "data of other schedulers") {
			return fmt.Errorf("%s", r)
		}
		return nil
	})
	u.grows(5, first)
}

func TestBackupAndTwins(t *testing.T) {
	t.Parallel()
	c := newCluster(t, cluster.Site{NoAuthorizer: true})
	c.Start()
	s, twin, backup := c.StartJobs(), c.NewJobs(rootTeam), filepath.Join(t.TempDir(), "backup")
	u := newUser(t, leader.Login{}, s)
	says(t, u.run("a", sleeper), 0)
	first := ids(u.serving("a", 1))[0]
	says(t, u.mezzo("job", "scheduler", s.Config), 1, "another scheduler uses it")
	says(t, u.mezzo("job", "scheduler", "backup", backup), 0)
	says(t, u.mezzo("job", "scheduler", "restore", twin.Config, s.Config), 1, "read the backup")
	says(t, u.mezzo("job", "scheduler", "restore", twin.Config, backup), 0)
	says(t, u.mezzo("job", "scheduler", "restore", twin.Config, backup), 1, "isn't empty")

	twin.Start()
	cluster.Eventually(t, "one gives up", func() error {
		if !strings.Contains(s.Output()+twin.Output(), "has taken over; stop it") {
			return os.ErrNotExist
		}
		return nil
	})
	s.Kill()
	twin.Kill()
	twin.Start()
	u = newUser(t, leader.Login{}, twin)
	u.serving("a", 1)
	u.grows(2, first)

	says(t, c.Mezzo("teardown", "jobs-default"), 0)
	u.await("a", "a new framework", func(s api.Status) bool { return s.Serving == 2 && ids(s)[0] != first })
}
