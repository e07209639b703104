//go:build linux

package hostile

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/sdk/logger"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// Hooks, loggers, secret plugins, traces and the calls about logs give a tenant nothing to hurt others with.
func TestExtensions(t *testing.T) {
	archive := t.TempDir()
	blocks := func(c *cluster.Cluster) string {
		return c.Plugin("hook", "site", `config { task_labels = { site = "here" } }`) + c.Plugin("secret", "files", "") +
			c.Plugin("logger", "archive", fmt.Sprintf("config { folder = %q }", archive)) +
			fmt.Sprintf("tracing { endpoint = \"http://%s\" }\n", cluster.FreeAddress(t)) // the collector is down
	}
	c := configure(t, cluster.Site{Isolators: blocks})
	cluster.Write(t, c.Dir, "master.hcl", c.MasterConfig()+blocks(c))
	c.Start()
	b, f := newBystander(t, c), cluster.Subscribe(t, c, as(mallory))
	b.endures(func() {
		askAboutLogs(t, c)
		f.Launch(cluster.Shell("links", "ln -sf /etc/shadow stderr; truncate -s 1T stdout"), cluster.Shell("secrets", "true", manyReferences))
		f.End("links", "STARTING RUNNING FINISHED")
		if last := f.End("secrets", "FAILED"); !strings.Contains(last.GetMessage(), "the limit is 100") {
			t.Errorf("1,000 references: %s", last.GetMessage())
		}
		var tasks []*mesos.TaskInfo
		for i := range 2000 {
			tasks = append(tasks, cluster.Shell(fmt.Sprint(i), "true", cluster.User("root")))
		}
		t.Log("ACCEPT of 2,000 tasks:", f.Accept(f.Offer(nil), tasks...))
	})
	id := f.Latest("links").GetContainerStatus().GetContainerId().GetValue()
	cluster.Eventually(t, "the logger is done, and has nothing", func() error {
		if files, _ := os.ReadDir(filepath.Join(archive, id)); len(files) != 1 || files[0].Name() != "container.json" {
			return fmt.Errorf("it has %v", files)
		}
		return nil
	})
}

// An executor's container has the executor's labels on top of its task's. They don't undo what a hook has set.
func TestExecutorCantOverrideHook(t *testing.T) {
	t.Parallel()
	archive := t.TempDir()
	c := configure(t, cluster.Site{Isolators: func(c *cluster.Cluster) string {
		return c.Plugin("logger", "archive", fmt.Sprintf("config { folder = %q }", archive))
	}})
	cluster.Write(t, c.Dir, "master.hcl", c.MasterConfig()+c.Plugin("hook", "site", `config { task_labels = { site = "here" } }`))
	c.Start()
	f := cluster.Subscribe(t, c, as(mallory))
	for id, launch := range map[string]func(*mesos.ExecutorInfo, ...*mesos.TaskInfo){"single": f.LaunchIn, "group": f.LaunchGroup} {
		e := cluster.CustomExecutor(id, "true")
		e.Labels = &mesos.Labels{Labels: []*mesos.Label{{Key: new("site"), Value: new("elsewhere")}, {Key: new("own"), Value: new("kept")}}}
		launch(e, cluster.Shell(id, "true"))
		container := f.End(id, "FAILED").GetContainerStatus().GetContainerId().GetValue()
		var logged logger.Container
		cluster.Eventually(t, "the logger is done", func() error {
			text, err := os.ReadFile(filepath.Join(archive, container, "container.json"))
			return errors.Join(err, json.Unmarshal(text, &logged))
		})
		if !maps.Equal(logged.Labels, map[string]string{"site": "here", "own": "kept"}) {
			t.Errorf("%s: the logger sees the labels %v", id, logged.Labels)
		}
	}
}

func manyReferences(t *mesos.TaskInfo) {
	t.Command.Environment = &mesos.Environment{Variables: slices.Repeat([]*mesos.Environment_Variable{{
		Name: new("S"), Type: mesos.Environment_Variable_SECRET.Enum(),
		Secret: &mesos.Secret{Type: mesos.Secret_REFERENCE.Enum(), Reference: &mesos.Secret_Reference{Name: new("s")}},
	}}, 1000)}
}

func askAboutLogs(t *testing.T, c *cluster.Cluster) {
	t.Helper()
	for address, log := range map[string]string{c.Address: "/master/log", c.Agents[0].Address: "/slave/log"} {
		for _, r := range [][2]string{
			{"/debug/pprof/trace?seconds=300"}, {"/logging/toggle?level=3&duration=9weeks"}, {"/files/download?path=" + log},
			{"/api/v1", `{"type":"SET_LOGGING_LEVEL","set_logging_level":{"level":4294967295,"duration":{"nanoseconds":9223372036854775807}}}`},
			{"/api/v1", `{"type":"READ_FILE","read_file":{"offset":18446744073709551615,"path":"` + log + `"}}`},
			{"/api/v1", `{"type":"LIST_FILES","list_files":{"path":"` + log + `"}}`},
		} {
			if got := cluster.Ask(t, http.MethodPost, address, r[0], cluster.JSON.Media, []byte(r[1]), mallory.Header()...); got.Status != http.StatusForbidden {
				t.Errorf("%s: %d %.200s", r, got.Status, got.Body)
			}
		}
	}
}
