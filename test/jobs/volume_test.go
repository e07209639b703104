//go:build linux

package jobs

import (
	"fmt"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// writer appends its version to a file in its volume, and shows the file. It takes a moment to end, as a database does.
func writer(version int) string {
	return fmt.Sprintf(`task {
		command = "exec 9>data/lock; flock -n 9 || echo two writers >>data/log; echo v%d >>data/log; trap 'sleep 1; exit' TERM; echo $(cat data/log) >index.html; busybox httpd -f -h . -p $PORT & wait"
		port "http" {}
		volume "data" {;  name = "data";  size = "16MiB";  }
	}
	update {;  healthy_for = "0s";  drain = "0s";  }`, version)
}

func TestLocalVolumeLosesNothing(t *testing.T) {
	t.Parallel()
	c := newCluster(t, cluster.Site{Agents: 2, Isolators: func(c *cluster.Cluster) string { return c.Plugin("volume", "local", "") }})
	c.Start()
	s := c.StartJobs()
	u := newUser(t, leader.Login{}, s)
	says(t, u.run("db", writer(1)), 0)
	home := u.serving("db", 1).Instances[0].Host
	next := cluster.Write(t, t.TempDir(), "db.hcl", "job \"db\" {\n"+strings.ReplaceAll(writer(2), ";  ", "\n")+"\n}")
	says(t, u.mezzo("job", "plan", next), 0, "the old instance stops before the new one starts")
	says(t, u.mezzo("job", "run", next), 0)
	u.shows("db", "v1 v2")

	says(t, u.mezzo("job", "stop", "--purge", "db"), 0)
	s.Kill()
	s.Start()
	says(t, c.Mezzo("agent", "drain", home), 0)
	says(t, u.run("db", writer(3), "-d"), 0)
	waits := func(s api.Status) bool {
		return len(s.Instances) == 0 && strings.Contains(s.Waiting, "mezzo job abandon db "+home)
	}
	u.await("db", "waiting for the agent", waits)
	says(t, c.Mezzo("agent", "reactivate", home), 0)
	u.serving("db", 1)
	u.shows("db", "v1 v2 v3")

	says(t, c.Mezzo("agent", "drain", home), 0)
	u.await("db", "waiting for the agent", waits)
	says(t, u.mezzo("job", "abandon", "db", "elsewhere"), 1, "not found")
	says(t, u.mezzo("job", "abandon", "db", home), 0, "no longer waits")
	u.serving("db", 1)
	u.shows("db", "v3")
}
