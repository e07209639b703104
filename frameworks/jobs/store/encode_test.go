package store

import (
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	hours "github.com/mezzo-cluster/mezzo/internal/cluster/ledger"
)

func TestRecordsSurviveEncoding(t *testing.T) {
	t.Parallel()
	full := job.Change{
		Framework: new("f"), Secrets: map[string][]byte{"s": {1}}, Notes: map[string]string{"n": ""}, Kept: map[string][]int{"a": {1}},
		Removed: []string{"c"}, Jobs: []*job.Job{{Name: "a"}, {Name: "b"}}, Instances: []*job.Instance{{ID: "1"}, {ID: "2"}},
		History: map[string]job.History{"a": {Runs: job.Span{Skip: 1, Keep: 2}}},
		Metered: time.Unix(9, 0), Ledger: []hours.Period[job.Consumer]{{Rows: []hours.Row[job.Consumer]{{Key: job.Consumer{Job: "a"}}}}, {}},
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

// Snapshots have all of a team's secrets and notes, and JSON can make a note six times as long.
func TestSecretsAndNotesAreEncodedOneAtATime(t *testing.T) {
	t.Parallel()
	c := job.Change{Secrets: map[string][]byte{}, Notes: map[string]string{}}
	for n := range 10 {
		c.Secrets[fmt.Sprint(n)], c.Notes[fmt.Sprint(n)] = make([]byte, 1000), strings.Repeat("x", 1000)
	}
	var data []byte
	must(t, record{Format: format, Teams: map[string]job.Change{"web": c}}.encode(func(piece []byte) {
		if data = append(data, piece...); len(piece) > 2000 {
			t.Errorf("a piece has %d bytes", len(piece))
		}
	}))
	r, err := decode(data)
	if must(t, err); !reflect.DeepEqual(r.Teams["web"].Secrets, c.Secrets) || !reflect.DeepEqual(r.Teams["web"].Notes, c.Notes) {
		t.Errorf("got %.200s", data)
	}
}
