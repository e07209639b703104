package agentapi

import (
	"strings"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/isolator"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/mesosjson"
)

// Counters appear under the names that clients of Mesos know. What an isolator may not set is left out.
func TestCounters(t *testing.T) {
	t.Parallel()
	text, err := mesosjson.Marshal(statistics(isolator.Usage{
		Timestamp: time.Unix(1, 0),
		BlockIO:   []isolator.DeviceIO{{Major: 8, Counts: []isolator.IOCount{{Operation: "read", Operations: 2, Bytes: 8192}}}},
		Perf: &isolator.PerfSample{Timestamp: time.Unix(2, 0), DurationSecs: 10, Counts: []isolator.PerfCount{
			{Event: "LLC-load-misses", Value: 7}, {Event: "task-clock", Value: 1.5}, {Event: "duration", Value: 99}, {Event: "unknown", Value: 1},
		}},
	}))
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		`"device":{"major_number":8,"minor_number":0}`, `"io_serviced":[{"op":"READ","value":2}]`, `"io_service_bytes":[{"op":"READ","value":8192}]`,
		`"llc_load_misses":7`, `"task_clock":1.5`, `"duration":10`,
	} {
		if !strings.Contains(strings.ReplaceAll(string(text), " ", ""), want) {
			t.Errorf("got %s, want it to contain %s", text, want)
		}
	}
}
