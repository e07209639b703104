package store

import (
	"encoding/json"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

func TestRecordsSurviveEncoding(t *testing.T) {
	t.Parallel()
	full := job.Change{
		Framework: new("f"), Secrets: map[string][]byte{"s": {1}}, Notes: map[string]string{"n": ""}, Kept: map[string][]int{"a": {1}},
		Removed: []string{"c"}, Jobs: []*job.Job{{Name: "a"}, {Name: "b"}}, Instances: []*job.Instance{{ID: "1"}, {ID: "2"}},
		History: map[string]job.History{"a": {Runs: job.Span{Skip: 1, Keep: 2}}},
	}
	for _, r := range []record{{Format: format}, {format, 3, leader{"id", "api"}, map[string]job.Change{`"`: {}, "full": full}}} {
		var data []byte
		must(t, r.encode(func(piece []byte) { data = append(data, piece...) }))
		decoded, err := decode(data)
		must(t, err)
		got, _ := json.Marshal(decoded)
		if want, _ := json.Marshal(r); string(got) != string(want) {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
