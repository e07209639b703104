//go:build linux

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// labelled adds a label to a task for each key.
func labelled(task *mesos.TaskInfo, keys ...string) *mesos.TaskInfo {
	task.Labels = &mesos.Labels{}
	for _, key := range keys {
		task.Labels.Labels = append(task.Labels.Labels, &mesos.Label{Key: &key})
	}
	return task
}

// TestLaunchersCoexist runs two isolators that each start the tasks with a certain label. The agent starts the others.
func TestLaunchersCoexist(t *testing.T) {
	t.Parallel()
	s, dir := launching(t, "")
	program := filepath.Join(dir, "isolator-process")
	s.Isolators = func(c *cluster.Cluster) string {
		text := ""
		for _, name := range []string{"red", "blue"} {
			text += fmt.Sprintf("plugin \"isolator\" %q {\n  binary = %q\n  sha256 = %q\n  config {\n    label = %q\n  }\n}\n",
				name, program, cluster.Checksum(t, program), name)
		}
		return text
	}
	c := cluster.Start(t, s)
	f := cluster.Subscribe(t, c)
	f.Run(labelled(cluster.Sleeper("red"), "red"), labelled(cluster.Sleeper("blue"), "blue"), cluster.Sleeper("plain"))
	for id, want := range map[string]string{"red": "isolator-process hold", "blue": "isolator-process hold", "plain": "mezzo-init"} {
		if first := cluster.InitOf(t, f.Await(id, mesos.TaskState_TASK_RUNNING)); !strings.HasPrefix(first.Command, want) {
			t.Errorf("%s: the container's first process is %s, want %s", id, first, want)
		}
	}
	f.Launch(labelled(cluster.Shell("both", "true"), "red", "blue"))
	failed := f.Await("both", mesos.TaskState_TASK_FAILED)
	if !strings.Contains(failed.GetMessage(), `isolators "red" and "blue" both want to start this container`) {
		t.Errorf("a task that two isolators claim: %q", failed.GetMessage())
	}
	for _, id := range []string{"red", "blue", "plain"} {
		f.Kill(id, -1)
		f.End(id, "STARTING RUNNING KILLED")
	}
}

// TestUnhealthyResources breaks an isolator's resources while the agent runs. The agent has fewer until they work again,
// also after a restart, and the tasks that use them keep running.
func TestUnhealthyResources(t *testing.T) {
	t.Parallel()
	s, _ := launching(t, "")
	file := filepath.Join(t.TempDir(), "broken")
	s.Isolators = func(c *cluster.Cluster) string {
		return c.Plugin("isolator", "process", fmt.Sprintf("config {\n    resources = \"widgets:4\"\n    broken = %q\n  }", file))
	}
	c := cluster.Start(t, s)
	a, f := c.Agents[0], cluster.Subscribe(t, c)
	widgets := func(want float64) {
		t.Helper()
		cluster.Eventually(t, fmt.Sprintf("the agent has %v widgets", want), func() error {
			var s struct{ Resources map[string]any }
			if err := cluster.GetJSON(a.Address, "/state", &s); err != nil {
				return err
			}
			if got, _ := s.Resources["widgets"].(float64); got != want {
				return fmt.Errorf("it has %v", s.Resources)
			}
			agents := decode[[]struct{ Total map[string]float64 }](t, c.Mezzo("agents", "-o", "json").Stdout)
			if len(agents) != 1 || agents[0].Total["widgets"] != want {
				return fmt.Errorf("the master has %v", agents)
			}
			return nil
		})
	}
	widgets(4)
	f.Run(cluster.Sleeper("runs-on"))
	if err := os.WriteFile(file, nil, 0o644); err != nil {
		t.Fatal(err)
	}
	widgets(0)
	cluster.Eventually(t, "/health says that the widgets are broken", func() error {
		if err := healthy(a.Address); err == nil || !strings.Contains(err.Error(), "widgets:4 is unhealthy") {
			return fmt.Errorf("it says %v", err)
		}
		return nil
	})
	a.Kill()
	c.Restart(a)
	widgets(0)
	if err := os.Remove(file); err != nil {
		t.Fatal(err)
	}
	widgets(4)
	cluster.Eventually(t, "/health says that the agent is healthy", func() error { return healthy(a.Address) })
	f.Kill("runs-on", -1)
	f.End("runs-on", "STARTING RUNNING KILLED")
}

// An isolator that starts only tasks with a certain label can be verified, if the command passes that label.
func TestVerifyPassesLabels(t *testing.T) {
	t.Parallel()
	program, file := filepath.Join(cluster.Suite.Bin, "isolator-process"), filepath.Join(t.TempDir(), "agent.hcl")
	block := fmt.Sprintf("agent {\n  masters = [\"127.0.0.1:1\"]\n  work_dir = \"/unused\"\n}\nplugin \"isolator\" \"red\" {\n  binary = %q\n  config {\n    label = \"red\"\n  }\n}\n", program)
	if err := os.WriteFile(file, []byte(block), 0o600); err != nil {
		t.Fatal(err)
	}
	for label, claimed := range map[string]bool{"red=yes": true, "blue=yes": false} {
		r := cluster.Command(t, "mezzo", "plugin", "verify", "--config", file, "--label", label, "--label", "team=web", program)
		if skipped := strings.Contains(r.Stderr, "doesn't claim the container"); r.Status != 0 || skipped == claimed {
			t.Errorf("--label %s: %s", label, r)
		}
	}
}
