package rollout

import (
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/internal/cluster/clusterfile"
	"github.com/mezzo-cluster/mezzo/sdk/document"
)

// record adds a rollout to s, as a driver would.
func record(s *Stored, c Change, outcome Outcome) {
	s.History.begin(Entry{Revision: c.Revision, Replaces: s.Document.Current.Number, Outcome: outcome, Rollback: c.rollback})
	if outcome == Applied {
		s.Document.Current = c.Revision
	}
}

func TestANumberStandsForOneText(t *testing.T) {
	t.Parallel()
	var s Stored
	for _, step := range []struct {
		text    string
		outcome Outcome
		want    int
	}{
		{"", Applied, 1}, {"", Applied, 1}, {"a", Failed, 2}, {"b", Unfinished, 3}, {"b", Applied, 3}, {"c", Unfinished, 4}, {"d", Applied, 5},
	} {
		change := s.ChangeTo(step.text)
		if change.Revision != (clusterfile.Revision{Number: step.want, Text: step.text}) {
			t.Fatalf("%+v got %+v", step, change.Revision)
		}
		record(&s, change, step.outcome)
	}
	if len(s.History.Entries) != 6 {
		t.Errorf("a continued rollout should have one entry, but the history is %+v", s.History.Entries)
	}
}

func TestPreviousUndoesTheLastRollout(t *testing.T) {
	t.Parallel()
	var s Stored
	previous := func(want string) Change {
		t.Helper()
		change, err := s.Previous()
		if err != nil || change.Revision.Text != want {
			t.Fatalf("got %+v and %v, want the text %q", change, err, want)
		}
		return change
	}
	if _, err := s.Previous(); err == nil {
		t.Error("an empty history has a previous revision")
	}
	record(&s, s.ChangeTo("a"), Applied)
	record(&s, s.ChangeTo("bad"), Failed)
	if change, err := s.Previous(); err == nil {
		t.Errorf("a rollback after a failed rollout would undo the good one before it: %+v", change)
	}
	record(&s, s.ChangeTo("b"), Applied)
	record(&s, s.ChangeTo("b"), Applied) // a repair
	record(&s, previous("a"), Unfinished)
	record(&s, previous("a"), Applied)
	record(&s, s.ChangeTo("c"), Applied)
	previous("a")
	record(&s, s.ChangeTo("d"), Unfinished)
	previous("c")
}

func TestTheHistoryIsBounded(t *testing.T) {
	t.Parallel()
	var small, large Stored
	for n := range MaxEntries + 5 {
		record(&small, small.ChangeTo(strings.Repeat("x", n)), Applied)
		record(&large, large.ChangeTo(strings.Repeat("x", 200<<10+n)), Applied)
	}
	if len(small.History.Entries) != MaxEntries || len(encode(large.History)) > document.MaxSize {
		t.Errorf("%d small entries, and %d bytes of large ones", len(small.History.Entries), len(encode(large.History)))
	}
}
