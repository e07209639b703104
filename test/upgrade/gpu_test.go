//go:build linux

package upgrade

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
	"github.com/mezzo-cluster/mezzo/test/nvml"
	"github.com/mezzo-cluster/mezzo/test/promises/recorded"
)

// When an agent is upgraded from an earlier release, it gains or keeps its GPU attributes. Attributes that the operator
// set aren't overwritten. The agent doesn't need reconfiguration_policy to keep its ID and its task, even while the
// plugin is down or after the plugin is rolled back.
func TestAgentGainsGPUAttributes(t *testing.T) {
	release := releaseBin(t)
	d := nvml.Install(t, nvml.GPU{UUID: "GPU-0", Name: "Tesla T4"}, nvml.GPU{UUID: "GPU-1", Minor: 1, Name: "Tesla T4"})
	root := d.Root
	c := cluster.New(t, cluster.Site{Plugins: release, Agent: `attributes = { gpu_memory = "plenty" }`, Isolators: func(c *cluster.Cluster) string {
		return c.Plugin("isolator", "gpu", fmt.Sprintf("config { driver_root = %q }", root))
	}})
	a := c.Agents[0]
	a.Bin = release
	c.Start()
	f := cluster.Subscribe(t, c, cluster.Capable(mesos.FrameworkInfo_Capability_GPU_RESOURCES))
	f.Run(cluster.Shell("holder", "exec sleep 100000", cluster.Resources(cluster.Scalar("cpus", 0.1), cluster.Scalar("mem", 32), cluster.Scalar("gpus", 1))))
	id := f.Await("holder", mesos.TaskState_TASK_RUNNING).GetAgentId().GetValue()
	f.StepAside()

	restart := func(plugins string, want ...string) {
		t.Helper()
		a.End(syscall.SIGTERM)
		a.Bin, c.Site.Plugins = cluster.Suite.Bin, plugins
		cluster.Write(t, a.Dir, "agent.hcl", c.AgentConfig(a))
		c.Restart(a)
		if got := gpuAttributes(c, id); !slices.Equal(got, want) {
			t.Errorf("agent %s has the attributes %q, want %q", id, got, want)
		}
	}
	restart(cluster.Suite.Bin, "gpu_memory=plenty", "gpu_model=Tesla-T4", "gpu_parts=true")
	says(t, c.Mezzo("run", "--gpus", "1", "--constraint", "gpu_model=Tesla-T4", "--", "echo $NVIDIA_VISIBLE_DEVICES"), "GPU-1")
	root = t.TempDir() // an empty driver root keeps the plugin from starting
	restart(cluster.Suite.Bin, "gpu_memory=plenty", "gpu_model=Tesla-T4", "gpu_parts=true")
	root = d.Root
	restart(release, "gpu_memory=plenty", "gpu_model=Tesla-T4", "gpu_parts=true")
	f.Kill("holder", 0)
	f.End("holder", "STARTING RUNNING KILLED")
}

// gpuAttributes returns the agent's attributes whose names start with gpu_.
func gpuAttributes(c *cluster.Cluster, id string) (all []string) {
	c.T.Helper()
	var agent struct {
		AgentInfo struct {
			Attributes []struct {
				Name string
				Text struct{ Value string }
			}
		} `json:"agent_info"`
	}
	recorded.Must(c.T, json.Unmarshal([]byte(says(c.T, c.Mezzo("inspect", "--kind", "agent", "--by-id", id, "-o", "json"))), &agent))
	for _, x := range agent.AgentInfo.Attributes {
		if strings.HasPrefix(x.Name, "gpu_") {
			all = append(all, x.Name+"="+x.Text.Value)
		}
	}
	return all
}
