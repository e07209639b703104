//go:build linux

package jobs

import (
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

func TestOnlyTheMainProcessEndsASurvivor(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Site{})
	c.Start()
	u := newUser(t, leader.Login{}, c.StartJobs())
	run := func(name, command string) cluster.Result {
		return u.run(name, `type = "batch";  survive_oom = true;  restart { retries = 0 };  task {;  mem = 48;  command = "`+command+`";  }`)
	}
	says(t, run("child", "tail /dev/zero || true"), 0)
	says(t, run("main", "exec tail /dev/zero"), 1)
	u.await("main", "a failure for memory", func(s api.Status) bool {
		return s.LastFailure != nil && strings.Contains(s.LastFailure.Message, "Memory limit exceeded")
	})
}
