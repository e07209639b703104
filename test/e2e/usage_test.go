//go:build linux

package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"syscall"
	"testing"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

const recordUsage = "config {\n record_usage = true\n }"

// meteredFramework runs tasks, and adds up what they have used.
type meteredFramework struct {
	*cluster.Framework

	lasting, brief []string
	// cpuSeconds is the total usage of the brief tasks, computed from how long they sleep.
	cpuSeconds float64
}

func (f *meteredFramework) start(id string, seconds, cpus float64) {
	f.T.Helper()
	f.Run(cluster.Program(id, []string{"/bin/sleep", fmt.Sprint(seconds)}, cluster.Resources(cluster.Scalar("cpus", cpus), cluster.Scalar("mem", 32))))
}

// startMetered starts one task with 3 CPUs per agent. These tasks run until the end of the test.
func startMetered(t *testing.T, c *cluster.Cluster) *meteredFramework {
	f := &meteredFramework{Framework: cluster.Subscribe(t, c)}
	for n := range c.Agents {
		f.lasting = append(f.lasting, fmt.Sprint("lasting", n))
		f.start(f.lasting[n], 1000, 3)
	}
	return f
}

// churn runs a short task, and starts another that ends during the next failover or soon after it.
func (f *meteredFramework) churn(round int) {
	f.T.Helper()
	for _, seconds := range []float64{2.5 + 0.7*float64(round), 2} {
		f.brief, f.cpuSeconds = append(f.brief, fmt.Sprint("brief", len(f.brief))), f.cpuSeconds+0.25*seconds
		f.start(f.brief[len(f.brief)-1], seconds, 0.25)
	}
	f.Await(f.brief[len(f.brief)-1], mesos.TaskState_TASK_FINISHED)
}

// compare ends the tasks, and checks that the cluster's recorded usage is within the given percentage of their real usage.
func (f *meteredFramework) compare(c *cluster.Cluster, percent float64) {
	f.T.Helper()
	for _, id := range f.brief {
		f.Await(id, mesos.TaskState_TASK_FINISHED)
	}
	want := f.cpuSeconds
	for _, id := range f.lasting {
		f.Kill(id, -1)
		want += 3 * (f.Await(id, mesos.TaskState_TASK_KILLED).GetTimestamp() - f.History(id)[0].GetTimestamp())
	}
	cluster.Eventually(f.T, fmt.Sprintf("the recorded usage is within %v%%", percent), func() error {
		var report struct {
			Records []struct{ Hours map[string]float64 }
		}
		r := c.Mezzo("usage", "-o", "json")
		if err := json.Unmarshal([]byte(r.Stdout), &report); err != nil || len(report.Records) != 1 {
			return fmt.Errorf("mezzo usage: %s", r)
		}
		got := report.Records[0].Hours["cpus"] * 3600
		result := fmt.Sprintf("recorded %.1f CPU-seconds, and the tasks ran for %.1f: %+.2f%%", got, want, 100*(got/want-1))
		if math.Abs(got/want-1) > percent/100 {
			return errors.New(result)
		}
		f.T.Log(result)
		return nil
	})
}

func TestUsageWithTenLeadersKilled(t *testing.T) {
	t.Parallel()
	c, all := cluster.StartThreeMasters(t, cluster.Site{Allocator: recordUsage})
	f := startMetered(t, c)
	for round := range 10 {
		cluster.Eventually(t, "all masters run", func() (err error) {
			for _, address := range all {
				if err == nil {
					err = cluster.GetJSON(address, "/metrics/snapshot", new(map[string]float64))
				}
			}
			return err
		})
		f.churn(round)
		c.SignalMaster(c.Address, syscall.SIGKILL)
		f.AwaitClosed()
		c.AwaitLeader(all, c.Address)
		f.Address = c.Address
		f.Resubscribe()
	}
	f.compare(c, 1)
}

// The test kills the master ten times. One agent is frozen from the third kill until after the seventh, so several
// leaders die while they wait for that agent to reconnect.
func TestUsageWithAgentsStillReturning(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{Agents: 3, Allocator: recordUsage})
	f := startMetered(t, c)
	for round := range 10 {
		f.churn(round)
		if round == 2 {
			c.Agents[0].Signal(syscall.SIGSTOP)
			t.Cleanup(func() { c.Agents[0].Signal(syscall.SIGCONT) })
		}
		c.Master.Kill()
		f.AwaitClosed()
		c.Master.Start()
		f.Resubscribe()
		if round == 6 {
			c.Agents[0].Signal(syscall.SIGCONT)
		}
	}
	c.Wait()
	f.compare(c, 2) // allow 2%: while the agent is away, a brief task can also be charged for time that an earlier task used
}
