package job

import (
	"encoding/json"
	"strings"
	"testing"
)

func TestInvalidAutoscale(t *testing.T) {
	t.Parallel()
	for fields, want := range map[string]string{
		`"autoscale": {"max": 3}`:                                  "needs a target",
		`"autoscale": {"cpu": 70}`:                                 "autoscale.max must be between 1 and",
		`"autoscale": {"min": 5, "max": 3, "cpu": 70}`:             "autoscale.max must be between 5 and",
		`"autoscale": {"min": -1, "max": 3, "cpu": 70}`:            "autoscale.min",
		`"autoscale": {"max": 3, "cpu": 0.7}`:                      "such as 70",
		`"autoscale": {"max": 3, "mem": 512}`:                      "such as 80",
		`"autoscale": {"max": 3, "mem": 50, "down_after": "soon"}`: "autoscale.down_after",
		`"autoscale": {"max": 3, "cpu": 70}, "count": 4`:           "count must be between autoscale.min",
		`"autoscale": {"max": 3, "cpu": 70}, "type": "batch"`:      "only services",
	} {
		s := Spec{Name: "web", Task: Task{Command: "serve"}}
		if err := json.Unmarshal([]byte("{"+fields+"}"), &s); err != nil {
			t.Fatal(err)
		}
		if err := s.Normalize(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: error = %v, want %q", fields, err, want)
		}
	}
}
