package daemon

import (
	"errors"
	"slices"
	"testing"
	"time"
)

// An agent that has lost its master is healthy for a while, so that nobody restarts it during a failover. A new agent needs a master first.
func TestMasterless(t *testing.T) {
	t.Parallel()
	now := time.Now()
	since := now.Add(-time.Hour)
	masters := []string{"a:5051", "b:5051"}
	refused := errors.New("connect to master b:5051: connection refused")
	text := "no master since " + since.UTC().Format(time.RFC3339) + "; trying a:5051, b:5051"
	for _, c := range []struct {
		name    string
		hadOne  bool
		since   time.Time
		lastErr error
		want    []string
	}{
		{"registered", true, time.Time{}, nil, nil},
		{"just lost it", true, now, refused, nil},
		{"new", false, now, nil, []string{"no master since " + now.UTC().Format(time.RFC3339) + "; trying a:5051, b:5051"}},
		{"lost it long ago", true, since, refused, []string{text + ": connect to master b:5051: connection refused"}},
		{"not admitted", false, since, nil, []string{text}},
	} {
		if got := masterless(c.hadOne, c.since, masters, c.lastErr); !slices.Equal(got, c.want) {
			t.Errorf("%s: %q", c.name, got)
		}
	}
}
