package store

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// entriesUntilSnapshot applies a change until a snapshot is due.
func entriesUntilSnapshot(t *testing.T, f *fsm, c job.Change) (n int) {
	r := record{Format: format, Teams: map[string]job.Change{"team": c}}
	data, err := json.Marshal(r)
	must(t, err)
	f.own.Store(&data[0], r) // decoding would make the test slow
	for ; len(f.grown) == 0; n++ {
		if err := f.Apply(&raft.Log{Data: data}); err != nil {
			t.Fatal(err)
		}
	}
	return n
}

func withArgs(args ...string) job.Change {
	return job.Change{Jobs: []*job.Job{{Name: "a", Versions: []*job.Version{{Spec: job.Spec{Task: job.Task{Args: args}}}}}}}
}

// After a restart, all teams wait until the log has been replayed.
func TestLogStaysQuickToReplay(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		change      job.Change
		snapshot    int64
		least, most int
	}{
		"tiny entries":     {job.Change{Notes: map[string]string{"a": "b"}}, 0, 3000, 5000},
		"many values":      {withArgs(make([]string, 50_000)...), 0, 4, 6},
		"long text":        {withArgs(strings.Repeat("x", 1<<20)), 0, 15, 17},
		"commas in a text": {withArgs(strings.Repeat(`",\`, 1<<20/5)), 0, 15, 17},
		"large snapshot":   {withArgs(strings.Repeat("x", 1<<20)), 80 << 20, 39, 41},
		"huge snapshot":    {withArgs(strings.Repeat("x", 1<<20)), 1 << 30, 63, 65},
	} {
		f := newFSM()
		f.snapshotSize = func() int64 { return c.snapshot }
		if n := entriesUntilSnapshot(t, f, c.change); n < c.least || n > c.most {
			t.Errorf("%s: a snapshot is due after %d entries, want %d to %d", name, n, c.least, c.most)
		}
	}
}
