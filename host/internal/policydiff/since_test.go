package policydiff

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// denier is a set of policies that denies the entries with one of its IDs.
type denier []string

func (ids denier) Replay(_ context.Context, r authorizer.ReplayRequest) (authorizer.ReplayReport, error) {
	report := authorizer.ReplayReport{Revision: "new", Differences: make([]authorizer.Difference, len(r.Entries))}
	for n, text := range r.Entries {
		var entry struct{ ID string }
		if err := json.Unmarshal(text, &entry); err != nil {
			return report, err
		}
		if slices.Contains(ids, entry.ID) {
			report.Differences[n] = authorizer.Difference{Change: authorizer.NewlyDenied, Object: entry.ID}
		}
	}
	return report, nil
}

func TestOnlyTheChangeOfPoliciesCounts(t *testing.T) {
	t.Parallel()
	d, err := New(t.Context(), denier{"already", "own", "newly"}, nil)
	if err != nil {
		t.Fatal(err)
	}
	d.Since(denier{"already"}, nil)
	const log = `{"id": "already"} {"id": "own", "revision": "new"} {"id": "newly", "revision": "old"} {"id": "allowed"}`
	if err := d.Log(t.Context(), "log", strings.NewReader(log)); err != nil {
		t.Fatal(err)
	}
	r, err := d.Finish(t.Context())
	if c := r.Decisions; err != nil || c.Denied != 1 || c.Unchanged != 3 || c.Groups[0].Example.Object != "newly" {
		t.Errorf("got %+v, %v", c, err)
	}
}
