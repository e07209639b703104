//go:build linux

package jobs

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// member returns the body of a gang job whose two instances fill both agents. Each instance writes its variables to DIR/JOB.RANK,
// and creates DIR/JOB.RANK.saved when it's stopped. It fails once if DIR/JOB.fail exists, and succeeds once DIR/JOB.done exists.
func member(dir string, more ...string) string {
	return fmt.Sprintf(`type = "batch";  gang = true;  count = 2;  %s
		task {
			cpus = 3;  kill_timeout = "1m"
			command = <<-END
				at=%s/$MEZZO_JOB; trap 'touch $at.$RANK.saved; exit 0' TERM
				echo $MESOS_TASK_ID $WORLD_SIZE $MASTER_ADDR:$MASTER_PORT $TF_CONFIG >$at.$RANK
				until [ -e $at.done ]; do rm $at.fail 2>/dev/null && exit 1; sleep 0.1; done
			END
		}`, strings.Join(more, "\n"), dir)
}

// whole waits until both instances of a gang job (see member) are running, and neither of them is listed in old.
func (u *user) whole(dir, name string, old ...*job.Instance) []*job.Instance {
	u.t.Helper()
	return u.await(name, "whole", func(s api.Status) bool {
		return s.Serving == 2 && !slices.ContainsFunc(s.Instances, func(i *job.Instance) bool {
			written, _ := os.ReadFile(filepath.Join(dir, fmt.Sprint(name, ".", i.Index)))
			return !strings.HasPrefix(string(written), i.ID+" ") || slices.ContainsFunc(old, func(o *job.Instance) bool { return o.ID == i.ID })
		})
	}).Instances
}

func TestGangs(t *testing.T) {
	t.Parallel()
	c := newCluster(t, cluster.Site{Agents: 2})
	c.Start()
	s, dir := c.StartJobs(), t.TempDir()
	u := newUser(t, leader.Login{}, s)

	huge := `type = "batch";  gang = true;  count = 2;  constraint "rack" { same = true };  task {;  cpus = 3;  command = "true";  }`
	says(t, u.run("huge", huge, "--detach"), 0)
	u.await("huge", "hopeless", func(s api.Status) bool { return strings.Contains(s.Waiting, "can never start") && s.Position == 0 })

	says(t, u.run("low", member(dir, "preemptible = true"), "--detach"), 0)
	first := u.whole(dir, "low")
	peers := fmt.Sprintf(`"%s:%d","%s:%d"`, first[0].Address, first[0].Ports[0].Number, first[1].Address, first[1].Ports[0].Number)
	want := fmt.Sprintf(`%s 2 %s {"cluster":{"worker":[%s]},"task":{"index":1,"type":"worker"}}`+"\n", first[1].ID, strings.Split(peers, `"`)[1], peers)
	if got := string(ok(os.ReadFile(filepath.Join(dir, "low.1")))(t)); got != want {
		t.Fatalf("got %s, want %s", got, want)
	}
	cluster.Write(t, dir, "low.fail", "")
	second := u.whole(dir, "low", first...)
	for _, saved := range ok(filepath.Glob(dir + "/*.saved"))(t) {
		must(t, os.Remove(saved))
	}

	says(t, u.run("high", member(dir, "priority = 1"), "--detach"), 0)
	s.Kill() // the preemption survives this, because it's stored with the job
	s.Start()
	u.whole(dir, "high")
	if saved := ok(filepath.Glob(dir + "/low.*.saved"))(t); len(saved) != 2 {
		t.Errorf("the preempted instances have saved %v", saved)
	}
	u.await("low", "queued", func(s api.Status) bool { return strings.Contains(s.Waiting, "room for 0") })
	says(t, u.mezzo("job", "status", "low"), 0, "number 1 in the queue; all 2 instances must start together", "preempted by high")

	// With this limit, each offer uses up the rest of the quota.
	says(t, c.Mezzo("quota", "set", "*", "--limit", "cpus:6", "--force"), 0)
	cluster.Write(t, dir, "high.done", "")
	u.whole(dir, "low", second...)
	cluster.Write(t, dir, "low.done", "")
	u.await("low", "done", func(s api.Status) bool { return s.LastRun().Phase == job.Succeeded && s.LastRun().Failures == 1 })
}
