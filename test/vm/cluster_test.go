//go:build linux && cgroups2

package main

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// start starts a cluster in the virtual machine, with these settings for isolator-cgroups.
func start(t *testing.T, settings string) (*cluster.Agent, *cluster.Framework) {
	t.Helper()
	cluster.Suite.Bin = "/bin"
	c := cluster.Start(t, cluster.Site{NoAuthorizer: true, Isolator: "config {\n" + settings + "\n}"})
	return c.Agents[0], cluster.Subscribe(t, c)
}

// cgroupFile returns a file of a running task's cgroup.
func cgroupFile(a *cluster.Agent, s *mesos.TaskStatus, name string) string {
	for _, folder := range a.Cgroups(s.GetContainerStatus().GetContainerId().GetValue()) {
		if text, err := os.ReadFile(filepath.Join(folder, name)); err == nil {
			return string(text)
		}
	}
	return ""
}

// Each task has its own traffic class, and its status says which. Tasks can't register for the events of cgroups.
func TestV1Cluster(t *testing.T) {
	a, f := start(t, `controllers = ["net_cls"]`)
	f.Run(cluster.Sleeper("first"), cluster.Sleeper("second"))
	taken := map[uint32]bool{}
	for _, id := range []string{"first", "second"} {
		s := f.Await(id, mesos.TaskState_TASK_RUNNING)
		class := s.GetContainerStatus().GetCgroupInfo().GetNetCls().GetClassid()
		if kernel := cgroupFile(a, s, "net_cls.classid"); class>>16 != 0xaaaa || taken[class] || kernel != fmt.Sprintln(class) {
			t.Errorf("%s has the class %d in its status, and %q in the kernel; others have %v", id, class, kernel, taken)
		}
		taken[class] = true
	}
	f.Launch(cluster.Shell("events", "cd /sys/fs/cgroup/memory && cat memory.usage_in_bytes && ! (true >cgroup.event_control)", cluster.User("nobody")))
	f.End("events", "STARTING RUNNING FINISHED")
}

// A task can't swap. The agent shows its performance events, and that it waits for CPUs.
func TestV2Cluster(t *testing.T) {
	a, f := start(t, `
    enable_cfs    = true
    limit_swap    = true
    perf_events   = ["task-clock"]
    perf_interval = "1s"
    perf_duration = "500ms"`)
	f.Run(cluster.Shell("busy", "yes >/dev/null & yes >/dev/null", cluster.Resources(cluster.Scalar("cpus", 0.5), cluster.Scalar("mem", 64))))
	if swap := cgroupFile(a, f.Await("busy", mesos.TaskState_TASK_RUNNING), "memory.swap.max"); swap != "0\n" {
		t.Errorf("memory.swap.max is %q", swap)
	}
	cluster.Eventually(t, "the statistics have the figures", func() error {
		var all []struct {
			Statistics struct{ Perf map[string]float64 }
			Pressure   map[string]struct{ Some map[string]float64 }
		}
		if err := cluster.GetJSON(a.Address, "/monitor/statistics", &all); err != nil {
			return err
		}
		if len(all) != 1 || all[0].Statistics.Perf["task_clock"] == 0 || len(all[0].Pressure) != 3 || all[0].Pressure["cpu"].Some["total_secs"] == 0 {
			return fmt.Errorf("they are %+v", all)
		}
		return nil
	})
}
