//go:build linux

package e2e

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// A task that uses more memory than it has fails, with the reason and the figures.
func TestOutOfMemory(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{})
	f := cluster.Subscribe(t, c)
	f.Launch(cluster.Shell("greedy", `x=$(head -c 200000000 /dev/zero | tr '\0' x); echo survived ${#x}`, cluster.Resources(cluster.Scalar("cpus", 0.5), cluster.Scalar("mem", 48))),
		cluster.Sleeper("neighbour"))
	s := f.End("greedy", "STARTING RUNNING FAILED")
	if s.GetReason() != mesos.TaskStatus_REASON_CONTAINER_LIMITATION_MEMORY {
		t.Errorf("the reason is %s: %s", s.GetReason(), s.GetMessage())
	}
	limit := s.GetLimitation().GetResources()
	if len(limit) != 1 || limit[0].GetName() != "mem" || limit[0].GetScalar().GetValue() < 32 || limit[0].GetScalar().GetValue() > 128 {
		t.Errorf("the limitation is %v", limit)
	}
	if !strings.Contains(strings.ToLower(s.GetMessage()), "memory") || !strings.ContainsAny(s.GetMessage(), "0123456789") {
		t.Errorf("the message has no figures: %q", s.GetMessage())
	}
	if s := f.Await("neighbour", mesos.TaskState_TASK_RUNNING); !cluster.InitOf(t, s).Same() {
		t.Error("the neighbour is gone")
	}
}

// A limit on the agent's cgroup stands in for a small machine.
func TestMachineOutOfMemory(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{})
	a, f := c.Agents[0], cluster.Subscribe(t, c)
	holding := func(id string, request float64, used int) (cgroup string) {
		task := cluster.Shell(id, fmt.Sprintf("dd if=/dev/zero bs=%dM count=1 | sleep 1000", used),
			cluster.Resources(cluster.Scalar("cpus", 0.1), cluster.Scalar("mem", request)))
		task.Limits = map[string]*mesos.Value_Scalar{"mem": {Value: proto.Float64(300)}}
		f.Run(task)
		groups := cgroupsOf(a, f.Await(id, mesos.TaskState_TASK_RUNNING))
		cgroup = groups[slices.IndexFunc(groups, func(g string) bool { return strings.HasPrefix(g, "/sys/fs/cgroup/memory/") })]
		cluster.Eventually(t, id+" has its memory", func() error {
			if n := number(t, filepath.Join(cgroup, "memory.usage_in_bytes")); int(n>>20) < used {
				return fmt.Errorf("it has %d bytes", n)
			}
			return nil
		})
		return cgroup
	}
	holding("within", 280, 250)
	agent := filepath.Join(holding("above", 32, 100), "..", "..")
	used := number(t, filepath.Join(agent, "memory.usage_in_bytes"))
	cluster.Write(t, agent, "memory.limit_in_bytes", fmt.Sprint(used+used/64))
	s := f.End("above", "STARTING RUNNING FAILED")
	if s.GetReason() != mesos.TaskStatus_REASON_CONTAINER_LIMITATION_MEMORY || !strings.Contains(s.GetMessage(), "furthest above") {
		t.Errorf("the reason is %s: %s", s.GetReason(), s.GetMessage())
	}
	if s := f.Await("within", mesos.TaskState_TASK_RUNNING); !cluster.InitOf(t, s).Same() {
		t.Error("the task within its request is gone")
	}
}

// A task's cgroups have the limits that it asked for, here above its resources, and are removed when it ends.
func TestCgroups(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{Isolator: "config {\n    controllers = [\"all\"]\n  }"})
	a, f := c.Agents[0], cluster.Subscribe(t, c)
	task := cluster.Shell("limited", "dd if=/dev/zero of=file bs=4096 count=10 oflag=direct; exec sleep 1000", cluster.Resources(cluster.Scalar("cpus", 0.5), cluster.Scalar("mem", 64)))
	task.Limits = map[string]*mesos.Value_Scalar{"cpus": {Value: proto.Float64(1)}, "mem": {Value: proto.Float64(128)}}
	f.Run(task)
	s := f.Await("limited", mesos.TaskState_TASK_RUNNING)
	groups := cgroupsOf(a, s)
	if len(groups) == 0 {
		t.Fatal("the container has no cgroup")
	}
	for _, g := range groups {
		switch {
		case strings.HasPrefix(g, "/sys/fs/cgroup/memory/"):
			if n := number(t, filepath.Join(g, "memory.limit_in_bytes")); n != 128<<20 {
				t.Errorf("memory.limit_in_bytes is %d", n)
			}
		case strings.HasPrefix(g, "/sys/fs/cgroup/cpu/"):
			if n := number(t, filepath.Join(g, "cpu.shares")); n != 512 {
				t.Errorf("cpu.shares is %d", n)
			}
			if n := number(t, filepath.Join(g, "cpu.cfs_quota_us")); n != 100_000 {
				t.Errorf("cpu.cfs_quota_us is %d", n)
			}
		}
	}
	if n := number(t, fmt.Sprintf("/proc/%d/oom_score_adj", s.GetContainerStatus().GetExecutorPid())); n <= 0 {
		t.Errorf("oom_score_adj is %d, although the task can use more than its request", n)
	}
	cluster.Eventually(t, "the agent shows the usage", func() error { return checkUsage(a, s) })
	if !slices.ContainsFunc(groups, func(g string) bool { return strings.HasPrefix(g, "/sys/fs/cgroup/cpuset/") }) {
		t.Errorf("the container isn't in all hierarchies: %v", groups)
	}
	cluster.Eventually(t, "the agent shows what the task has written", func() error { return hasWritten(a, 10*4096) })
	f.Kill("limited", 0)
	f.End("limited", "STARTING RUNNING KILLED")
	cluster.Eventually(t, "the container's cgroups are gone", func() error {
		if left := cgroupsOf(a, s); len(left) > 0 {
			return errNotYet(strings.Join(left, " "))
		}
		return nil
	})
}

// hasWritten returns nil if the only container of an agent has written that many bytes to a block device. Its memory pressure is counted, too.
func hasWritten(a *cluster.Agent, bytes int64) error {
	var all []struct {
		Statistics struct {
			Pressure *int64 `json:"mem_critical_pressure_counter"`
			Blkio    struct {
				Throttling []struct {
					Bytes []struct {
						Op    string `json:"op"`
						Value int64  `json:"value"`
					} `json:"io_service_bytes"`
				} `json:"throttling"`
			} `json:"blkio_statistics"`
		} `json:"statistics"`
	}
	if err := cluster.GetJSON(a.Address, "/monitor/statistics", &all); err != nil {
		return err
	}
	for _, c := range all {
		for _, device := range c.Statistics.Blkio.Throttling {
			for _, n := range device.Bytes {
				if n.Op == "WRITE" && n.Value >= bytes && c.Statistics.Pressure != nil {
					return nil
				}
			}
		}
	}
	return errNotYet(fmt.Sprintf("%+v", all))
}

// Tasks can use harmless devices, but not the kernel's log.
func TestDevices(t *testing.T) {
	t.Parallel()
	f := cluster.Subscribe(t, cluster.Start(t, cluster.Site{}))
	f.Launch(cluster.Shell("devices", "true </dev/null && true </dev/urandom && ! true </dev/kmsg"))
	f.End("devices", "STARTING RUNNING FINISHED")
}

// checkUsage looks at what the agent says of a container that has asked for 0.5 CPUs and 64 MB, and can have twice as much.
func checkUsage(a *cluster.Agent, s *mesos.TaskStatus) error {
	var all []struct {
		ID         string `json:"container_id"`
		Statistics struct {
			Limit int64   `json:"mem_limit_bytes"`
			RSS   int64   `json:"mem_rss_bytes"`
			CPUs  float64 `json:"cpus_limit"`
			// What the task asked for, whether the kernel knows it or not.
			Request    int64   `json:"mem_soft_limit_bytes"`
			CPURequest float64 `json:"cpus_soft_limit"`
		} `json:"statistics"`
	}
	if err := cluster.GetJSON(a.Address, "/containers", &all); err != nil {
		return err
	}
	if len(all) != 1 || all[0].ID != s.GetContainerStatus().GetContainerId().GetValue() {
		return fmt.Errorf("/containers has %+v", all)
	}
	if u := all[0].Statistics; u.Limit != 128<<20 || u.RSS == 0 || u.CPUs != 1 || u.Request != 64<<20 || u.CPURequest != 0.5 {
		return fmt.Errorf("/containers has %+v", all)
	}
	return nil
}
