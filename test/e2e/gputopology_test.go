//go:build linux

package e2e

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
	"github.com/mezzo-cluster/mezzo/test/nvml"
)

// twoIslands returns GPU-0 to GPU-7. NVLink connects the even GPUs to each other, and the odd GPUs to each other. PCIe
// groups them differently: for example, GPUs 0 to 3 share a NUMA node, and GPUs 0 and 1 share a switch.
func twoIslands() (all []nvml.GPU) {
	for n := range 8 {
		all = append(all, nvml.GPU{UUID: fmt.Sprint("GPU-", n), Minor: n, Node: n / 4, Switch: n / 2, NVLinks: []int{(n + 2) % 8, (n + 4) % 8, (n + 6) % 8}})
	}
	return all
}

// mustHold starts a task that keeps running, and checks the numbers of its GPUs.
func mustHold(f *cluster.Framework, a *cluster.Agent, want string) {
	f.T.Helper()
	id, n := "holds-"+want, float64(len(want))
	o := f.Offer(func(o *mesos.Offer) bool { return cluster.Amount(o, "gpus") >= n })
	if err := f.Accept(o, cluster.Shell(id, "echo $NVIDIA_VISIBLE_DEVICES; exec sleep 100000", gpus(n))); err != nil {
		f.T.Fatal(err)
	}
	f.Await(id, mesos.TaskState_TASK_RUNNING)
	var got string
	cluster.Eventually(f.T, id+" prints its GPUs", func() error {
		if got = f.SandboxFile(a, id, "stdout"); !strings.HasSuffix(got, "\n") {
			return fmt.Errorf("it has printed %q", got)
		}
		return nil
	})
	if got = strings.NewReplacer("GPU-", "", ",", "", "\n", "").Replace(got); got != want {
		f.T.Fatalf("the task got the GPUs %s, want %s", got, want)
	}
}

// Tasks get GPUs that are close to each other. If the driver doesn't report the topology, they get the first free GPUs.
func TestGPUTopology(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		change func(*nvml.GPU)
		old    bool
		tasks  string // the numbers of the GPUs that each task should get, one word per task
	}{
		"NVLink":      {change: func(*nvml.GPU) {}, tasks: "02 1357 46"},
		"PCIe":        {change: func(g *nvml.GPU) { g.NVLinks, g.Node, g.Switch = nil, g.Minor%2, g.Minor%4 }, tasks: "04 1357 26"},
		"lost GPU":    {change: func(g *nvml.GPU) { g.Condition = map[int]string{0: "lost"}[g.Minor] }, tasks: "1357 46"},
		"inactive":    {change: func(g *nvml.GPU) { g.NVLinks = []int{-1 - (g.Minor+1)%8} }, tasks: "01 4567"},
		"more links":  {change: func(g *nvml.GPU) { g.NVLinks = append(g.NVLinks, (g.Minor+4)%8) }, tasks: "04"},
		"unsupported": {change: func(g *nvml.GPU) { g.Node = -1 }, tasks: "01 2345"},
		"old driver":  {change: func(*nvml.GPU) {}, old: true, tasks: "01 2345"},
	} {
		t.Run(name, func(t *testing.T) {
			all, install := twoIslands(), nvml.Install
			for n := range all {
				c.change(&all[n])
			}
			if c.old {
				install = nvml.InstallOld
			}
			d := install(t, all...)
			site := cluster.Start(t, cluster.Site{Allocator: quickOffers, Isolators: func(c *cluster.Cluster) string { return gpuPlugin(c, d, "") }})
			f := gpuUser(t, site)
			for want := range strings.FieldsSeq(c.tasks) {
				mustHold(f, site.Agents[0], want)
			}
		})
	}
}

// mustHaveGPUAttributes checks the gpu_* attributes of the cluster's only agent.
func mustHaveGPUAttributes(c *cluster.Cluster, want string) {
	c.T.Helper()
	var agents []struct{ Attributes map[string]string }
	r := c.Mezzo("agents", "-o", "json")
	if err := json.Unmarshal([]byte(r.Stdout), &agents); err != nil || len(agents) != 1 {
		c.T.Fatalf("want one agent, got %s", r)
	}
	var got []string
	for name, value := range agents[0].Attributes {
		if strings.HasPrefix(name, "gpu_") {
			got = append(got, name+"="+value)
		}
	}
	if slices.Sort(got); strings.Join(got, " ") != want {
		c.T.Errorf("the agent has the attributes %q, want %s", got, want)
	}
}

// Constraints can select GPUs by the agent's gpu_* attributes. The attributes change when the machine's GPUs change,
// but the agent keeps its ID and its tasks.
func TestGPUAttributes(t *testing.T) {
	t.Parallel()
	first, second := nvml.GPU{UUID: "GPU-0", Name: "NVIDIA L40S", Memory: 46068}, nvml.GPU{UUID: "GPU-1", Minor: 1, Name: "NVIDIA L40S", Memory: 46068}
	s, d := withGPUs(t, first, second)
	c := cluster.Start(t, s)
	a, f, ids := c.Agents[0], gpuUser(t, c), agentIDs(c)
	mustHold(f, a, "0")
	f.StepAside()
	mustHaveGPUAttributes(c, "gpu_memory=46068 gpu_model=NVIDIA-L40S gpu_parts=true")
	mustSay(t, c.Mezzo("run", "--gpus", "1", "--constraint", "gpu_model=NVIDIA-L40S", "--constraint", "gpu_memory=46068", "--", "true"), 0)
	mustSay(t, c.Mezzo("run", "--gpus", "1", "--constraint", "gpu_model=Tesla-T4", "--", "true"), 125, "gpu_model=Tesla-T4")
	mustSay(t, cluster.Command(t, "mezzo", "job", "--scheduler", c.StartJobs().Address, "run", cluster.Write(t, c.Dir, "job.hcl", `job "train" {
		type = "batch"
		constraint "gpu_model" { like = "NVIDIA-L40.*" }
		constraint "gpu_memory" { is = "46068" }
		task {
			command = "true"
			gpus    = 1
		}
	}`)), 0)

	restart := func(want string, gpus ...nvml.GPU) {
		t.Helper()
		a.Kill()
		d.Set(gpus...)
		c.Restart(a)
		mustHaveGPUAttributes(c, want)
	}
	const mixed = "gpu_memory=15360 gpu_model=NVIDIA-L40S/Tesla-T4 gpu_parts=true"
	second.Name, second.Memory = "Tesla T4", 15360
	restart(mixed, first, second)
	restart(mixed, first) // the attributes don't change, because the missing GPU may come back
	second.Condition = "shared"
	restart("gpu_model=NVIDIA-L40S/Tesla-T4 gpu_parts=true", first, second)
	if now := agentIDs(c); !slices.Equal(now, ids) {
		t.Errorf("the agent's ID was %v, and is now %v", ids, now)
	}
	f.Kill("holds-0", 0)
	f.End("holds-0", "STARTING RUNNING KILLED")
}
