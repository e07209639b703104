package job

import (
	"encoding/json"
	"strings"
	"testing"
)

func TestBadArraysAndParameters(t *testing.T) {
	const batch = `"type": "batch", `
	for fields, want := range map[string]string{
		`"count": 10001`:                                                    "between 0 and 10000",
		`"max_parallel": 5`:                                                 "only for batch jobs",
		batch + `"gang": true, "max_parallel": 5`:                           "aren't gangs",
		batch + `"count": 1000001`:                                          "between 0 and 1000000",
		batch + `"max_parallel": -1`:                                        "max_parallel must be between",
		batch + `"restart": {"max_failed": 1}`:                              "needs max_parallel",
		batch + `"max_parallel": 1, "restart": {"max_failed": 1001}`:        "between 0 and 1000",
		batch + `"count": 10001, "task": {"volume": [{"name": "a"}]}`:       "use network storage",
		`"parameter": [{"name": "A"}]`:                                      `need type = "batch"`,
		batch + `"parameter": [{"name": "A"}], "cron": {}`:                  "no cron",
		batch + `"parameter": [{"name": "A=B"}]`:                            "letters, digits and underscores",
		batch + `"parameter": [{"name": "MEZZO_INDEX"}]`:                    "doesn't begin with",
		batch + `"parameter": [{"name": "A"}, {"name": "A"}]`:               "name of another",
		batch + `"parameter": [{"name": "A"}], "task": {"env": {"A": "b"}}`: "name of another",
		batch + `"parameter": [{"name": "A"}], "dispatch_of": "b"`:          "only the scheduler",
	} {
		s := Spec{Name: "a", Task: Task{Command: "true"}}
		if err := json.Unmarshal([]byte("{"+fields+"}"), &s); err != nil {
			t.Fatal(err)
		}
		if err := s.Normalize(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", fields, err, want)
		}
	}
}
