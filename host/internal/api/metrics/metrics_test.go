package metrics

import (
	"os"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
)

// expand returns the names that a pattern with braces stands for.
func expand(pattern string) (all []string) {
	before, rest, found := strings.Cut(pattern, "{")
	if !found {
		return []string{pattern}
	}
	choices, after, _ := strings.Cut(rest, "}")
	for choice := range strings.SplitSeq(choices, ",") {
		all = append(all, expand(before+choice+after)...)
	}
	return all
}

// A metric is a counter if its description in meanings.txt begins with "Counts". Otherwise, it's a gauge.
func TestTypesMatchTheMeanings(t *testing.T) {
	t.Parallel()
	meanings, err := os.ReadFile("meanings.txt")
	if err != nil {
		t.Fatal(err)
	}
	want := map[string]string{"master/slowest_step_secs/task_lost": "GAUGE", "master/operations/create/finished": "COUNTER"}
	for line := range strings.Lines(string(meanings)) {
		pattern, meaning, _ := strings.Cut(strings.TrimPrefix(line, "?"), "  ")
		if !strings.Contains(pattern, "/") || strings.HasPrefix(line, "#") || strings.HasPrefix(meaning, "Always 0") {
			continue
		}
		for _, name := range expand(pattern) {
			want[name] = "GAUGE"
			if strings.HasPrefix(meaning, "Counts") {
				want[name] = "COUNTER"
			}
		}
	}
	// These are counters, but meanings.txt lists them on the same line as a gauge.
	for _, name := range expand("resource_providers/PROVIDER/csi_plugin/rpcs_{finished,failed,cancelled}") {
		want[name] = "COUNTER"
	}
	registry := prometheus.NewRegistry()
	registry.MustRegister(NewCollector(&Snapshot{sources: []Source{func(into map[string]float64) {
		for name := range want {
			into[name] = 1
		}
	}}}))
	families, err := registry.Gather()
	if err != nil || len(families) < 100 {
		t.Fatalf("got %d metrics: %v", len(families), err)
	}
	for _, f := range families {
		name := strings.Fields(f.GetHelp())[2]
		if got := f.GetType().String(); got != want[name] {
			t.Errorf("%s is a %s, want a %s; change counterName, or its meaning", name, got, want[name])
		}
	}
}
