//go:build linux

package jobs

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/sdk/leader"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// newCollector returns the OpenTelemetry Collector's receiver, which appends to a file.
func newCollector(t *testing.T, address, file string) *cluster.Daemon {
	cache, _ := os.UserCacheDir()
	program := filepath.Join(cache, "mezzo-test/collector/collector")
	if !cluster.Exists(program) {
		t.Fatalf("there is no %s: run `scripts/deps e2e`", program)
	}
	d := cluster.NewDaemon(t, "collector", t.TempDir())
	d.Through = []string{"sh", "-c", `exec "$0" "$1" "$2"`, program, address, file} // sh ignores the mezzo command that Daemon appends
	t.Cleanup(func() {
		if d.Running() {
			d.Kill()
		}
	})
	return d
}

type otlpValue struct{ StringValue string }

type otlpAttribute struct {
	Key   string
	Value otlpValue
}

// collected returns the lines in a collector's file, by "TEAM JOB INSTANCE STREAM".
func collected(file string) map[string][]string {
	data, _ := os.ReadFile(file)
	lines := map[string][]string{}
	for line := range bytes.Lines(data) {
		var request struct {
			ResourceLogs []struct {
				Resource  struct{ Attributes []otlpAttribute }
				ScopeLogs []struct {
					LogRecords []struct {
						Body       otlpValue
						Attributes []otlpAttribute
					}
				}
			}
		}
		json.Unmarshal(line, &request) // the last one may be unfinished
		for _, logs := range request.ResourceLogs {
			for _, record := range logs.ScopeLogs[0].LogRecords {
				has := map[string]string{}
				for _, a := range slices.Concat(logs.Resource.Attributes, record.Attributes) {
					has[a.Key] = a.Value.StringValue
				}
				source := fmt.Sprintln(has["mezzo.team"], has["mezzo.job"], has["mezzo.instance"], has["log.iostream"])
				lines[source] = append(lines[source], record.Body.StringValue)
			}
		}
	}
	return lines
}

// Jobs run while the receiver is down. It gets each of their lines afterward, although the agent was killed in between.
func TestOutputReachesTheCollector(t *testing.T) {
	t.Parallel()
	address, file := cluster.FreeAddress(t), filepath.Join(t.TempDir(), "logs")
	collector := newCollector(t, address, file)
	c := newCluster(t, cluster.Site{Isolators: func(c *cluster.Cluster) string {
		return c.Plugin("logger", "otlp", fmt.Sprintf("config { endpoint = \"http://%s\" }", address))
	}})
	c.Start()
	scheduler := c.NewJobs(`team "web" {}`)
	scheduler.Start()
	scheduler.AwaitLog("msg=subscribed")
	s := templateSite{newUser(t, leader.Login{}, scheduler), c, scheduler}

	var numbers []string
	for n := range 20_000 {
		numbers = append(numbers, strconv.Itoa(n+1))
	}
	run := func(job string) {
		says(t, s.run(job, `type = "batch";  task {;  command = "seq 20000 && printf %s $MESOS_TASK_ID >&2";  labels = { "mezzo.team" = "bank" };  }`), 0)
	}
	await := func(job string) {
		cluster.Within(t, 3*cluster.Timeout, "the collector has the output of "+job, func() error {
			all := collected(file)
			for _, lines := range all {
				if id := lines[0]; slices.Equal(all[fmt.Sprintln("web", job, id, "stderr")], []string{id}) &&
					slices.Equal(all[fmt.Sprintln("web", job, id, "stdout")], numbers) {
					return nil
				}
			}
			return fmt.Errorf("it has output of %q", slices.Sorted(maps.Keys(all)))
		})
	}
	collector.Start()
	run("shop/before")
	await("shop/before")

	collector.Kill()
	run("meanwhile")
	cluster.Eventually(t, "the agent reports the failure", func() error {
		if !strings.Contains(c.Agents[0].Output(), "output not sent to the logger") {
			return errors.New("its log has no warning")
		}
		return nil
	})
	c.Agents[0].Kill()
	c.Restart(c.Agents[0])
	collector.Start()
	await("meanwhile")
}
