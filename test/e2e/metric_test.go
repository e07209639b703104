//go:build linux

package e2e

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// The daemons have all metrics of Mesos, and those of the registrar, the fetcher and the containers change.
func TestMetrics(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{})
	f := cluster.Subscribe(t, c)
	read := func(address string) map[string]float64 {
		var m map[string]float64
		if err := cluster.GetJSON(address, "/metrics/snapshot", &m); err != nil {
			t.Fatal(err)
		}
		return m
	}
	data, err := os.ReadFile(filepath.Join(cluster.Suite.Root, "host/internal/api/testdata/shapes.json"))
	if err != nil {
		t.Fatal(err)
	}
	shapes := decode[map[string]map[string]any](t, string(onlyObjects(t, data)))
	for name, address := range map[string]string{"metrics_master": c.Address, "metrics_agent": c.Agents[0].Address} {
		got := read(address)
		if len(shapes[name]) < 50 {
			t.Fatalf("%d metrics only are known of %s", len(shapes[name]), name)
		}
		for metric := range shapes[name] {
			if _, there := got[metric]; !there {
				t.Errorf("%s: %s is missing", name, metric)
			}
		}
	}
	if m := read(c.Address); m["registrar/registry_size_bytes"] < 100 || m["registrar/state_fetch_ms"] <= 0 || m["registrar/state_store_ms/p99"] <= 0 ||
		m["registrar/queued_operations"] != 0 || m["registrar/log/recovered"] != 1 || m["registrar/log/ensemble_size"] != 1 {
		t.Errorf("the registrar's: %v", m)
	}
	before := read(c.Agents[0].Address)
	f.Launch(cluster.Shell("fetched", "exit 0", cluster.Fetching(uri("/etc/hostname"))), cluster.Shell("not-fetched", "exit 0", cluster.Fetching(uri("/no/such/file"))))
	f.End("fetched", "STARTING RUNNING FINISHED")
	f.End("not-fetched", "FAILED")
	after := read(c.Agents[0].Address)
	checkSlowestStep(t, read(c.Address), "master/slowest_step_secs")
	checkSlowestStep(t, after, "slave/slowest_step_secs")
	for name, want := range map[string]float64{
		"containerizer/fetcher/task_fetches_succeeded": 1, "containerizer/fetcher/task_fetches_failed": 1,
		"slave/container_launch_errors": 1, "containerizer/mesos/container_destroy_errors": 0,
	} {
		if got := after[name] - before[name]; got != want {
			t.Errorf("%s grew by %v, want %v", name, got, want)
		}
	}
}

// checkSlowestStep checks that a daemon reports how long its slowest step took, and the type of its event.
func checkSlowestStep(t *testing.T, metrics map[string]float64, name string) {
	t.Helper()
	for metric, took := range metrics {
		if strings.HasPrefix(metric, name+"/") && took > 0 && took == metrics[name] {
			return
		}
	}
	t.Errorf("%s is %v, and no type of event has taken that long", name, metrics[name])
}

// onlyObjects leaves the shapes that are objects.
func onlyObjects(t *testing.T, data []byte) []byte {
	t.Helper()
	all := decode[map[string]json.RawMessage](t, string(data))
	for name, shape := range all {
		if len(shape) == 0 || shape[0] != '{' {
			delete(all, name)
		}
	}
	out, err := json.Marshal(all)
	if err != nil {
		t.Fatal(err)
	}
	return out
}
