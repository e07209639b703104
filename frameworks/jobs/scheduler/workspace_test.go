package scheduler

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"
)

// reportAt returns an agent's report about a container. The more argument holds extra JSON fields, which override the defaults.
func reportAt(t *testing.T, second int, more string) *containerReport {
	t.Helper()
	var r containerReport
	text := fmt.Sprintf(`{"connections": 0, "gpus": [{"utilization": 0}], `+
		`"statistics": {"timestamp": %d, "cpus_user_time_secs": 5, "cpus_system_time_secs": 1}%s}`, second, more)
	if err := json.Unmarshal([]byte(text), &r); err != nil {
		t.Fatal(err)
	}
	return &r
}

func TestOnlyProofMakesAWorkspaceIdle(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		third *containerReport
		want  time.Duration
	}{
		"nothing happens":         {reportAt(t, 20, ""), 20 * time.Second},
		"a server that waits":     {reportAt(t, 20, `, "statistics": {"cpus_user_time_secs": 5.1}`), 20 * time.Second},
		"a connection":            {reportAt(t, 20, `, "connections": 1`), 0},
		"a computation":           {reportAt(t, 20, `, "statistics": {"cpus_user_time_secs": 6}`), 0},
		"work in the kernel":      {reportAt(t, 20, `, "statistics": {"cpus_system_time_secs": 2}`), 0},
		"one busy GPU":            {reportAt(t, 20, `, "gpus": [{"utilization": 0}, {"utilization": 0.01}]`), 0},
		"a GPU without a measure": {reportAt(t, 20, `, "gpus": [{"utilization": null}]`), 0},
		"no GPU in the report":    {reportAt(t, 20, `, "gpus": []`), 0},
		"no CPU time":             {reportAt(t, 20, `, "statistics": {"cpus_user_time_secs": null}`), 0},
		"an older agent":          {reportAt(t, 20, `, "connections": null`), 0},
		"the clock jumps ahead":   {reportAt(t, 20000, ""), 0},
		"the clock jumps back":    {reportAt(t, 5, ""), 0},
		"no answer":               {nil, 0},
	} {
		var a activity
		for _, r := range []*containerReport{reportAt(t, 0, ""), reportAt(t, 10, ""), c.third} {
			a.observe(r, true)
		}
		if a.idle != c.want {
			t.Errorf("%s: idle for %v, want %v", name, a.idle, c.want)
		}
	}
}
