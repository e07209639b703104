//go:build linux

package promises

import (
	"encoding/json"
	"regexp"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/test/cluster"
	"github.com/mezzo-cluster/mezzo/test/promises/recorded"
)

// TestRunningCluster lists what a cluster with a running job shows: routes, metrics, and the fields of commands' JSON output.
func TestRunningCluster(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{Agent: `hostname = "node"`})
	jobs := c.StartJobs()
	says(t, c.Mezzo("quota", "set", "eng", "--guarantee", "cpus:1", "--limit", "cpus:2"))
	says(t, c.Mezzo("reserve", "node", "disk:100", "--role", "eng"))
	says(t, c.Mezzo("volumes", "create", "node", "data", "10", "--role", "eng"))
	says(t, c.Mezzo("run", "--name", "ended", "--", "true"))
	says(t, jobCommand(jobs, "run", cluster.Write(t, c.Dir, "job.hcl", `job "web" {
		task { command = "sleep 1000" }
		update { healthy_for = "1ms" }
	}`)))

	routes, metrics, output := recorded.Names{}, recorded.Names{}, recorded.Names{}
	for daemon, address := range map[string]string{"master": c.Address, "agent": c.Agents[0].Address} {
		get := func(path string) string { return cluster.Ask(t, "GET", address, path, "", nil).Body }
		routes.Add(daemon, matches(`href="/help([^"]+)"`, get("/help"))...)
		addPrometheus(metrics, daemon+" /metrics", slowestEvent.ReplaceAllString(get("/metrics"), "slowest_step_secs"))
		for name := range object(t, []byte(get("/metrics/snapshot"))) {
			name = slowestEvent.ReplaceAllString(name, "slowest_step_secs")
			metrics.Add(daemon+" /metrics/snapshot", frameworkMetric.ReplaceAllString(name, "frameworks/NAME/ID/"))
		}
	}
	for _, command := range []string{
		"agents", "frameworks", "master list", "plugin list", "ps --all", "quota", "registry show", "reservations", "status", "version",
		"volumes", "weights", "whoami",
	} {
		var document any
		recorded.Must(t, json.Unmarshal([]byte(says(t, c.Mezzo(append(strings.Fields(command), "-o", "json")...))), &document))
		addFields(output, "mezzo "+command, "", document)
	}
	recorded.Grows(t, "routes", routes)
	recorded.Grows(t, "metrics", metrics)
	recorded.Grows(t, "output", output)
}

// These parts of metrics' names differ from run to run.
var (
	frameworkMetric = regexp.MustCompile(`frameworks/[^/]+/[^/]+/`)
	slowestEvent    = regexp.MustCompile(`slowest_step_secs[/_]\w+`)
)

// addPrometheus adds each metric with its type and its labels, except for those of Go's runtime, which change with Go.
func addPrometheus(names recorded.Names, place, text string) {
	for line := range strings.Lines(text) {
		words := strings.Fields(line)
		if name, labels, found := strings.Cut(words[0], "{"); found && !strings.HasPrefix(name, "go_") {
			for _, label := range matches(`(\w+)="`, labels) {
				names.Add(place, name+"{"+label+"}")
			}
		} else if words[1] == "TYPE" && !strings.HasPrefix(words[2], "go_") {
			names.Add(place, words[2]+"="+words[3])
			// Also add the metric as untyped. Giving a metric a more exact type is compatible, because queries find the same series.
			names.Add(place, words[2]+"=untyped")
			if words[3] == "summary" {
				names.Add(place, words[2]+"=gauge")
			}
		}
	}
}

var fieldName = regexp.MustCompile(`^[a-zA-Z][a-zA-Z0-9_]*$`)

// addFields adds the path of each member of a document. Keys that are IDs become *.
func addFields(names recorded.Names, place, path string, document any) {
	switch d := document.(type) {
	case []any:
		for _, element := range d {
			addFields(names, place, path+"[]", element)
		}
	case map[string]any:
		for name, member := range d {
			if !fieldName.MatchString(name) {
				name = "*"
			}
			if names.Add(place, path+"."+name); name != "offered" { // offers come and go
				addFields(names, place, path+"."+name, member)
			}
		}
	}
}
