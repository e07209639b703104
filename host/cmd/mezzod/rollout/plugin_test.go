package rollout

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/internal/cluster/clusterfile"
)

func fileWith(all, masters, delay string) string {
	return fmt.Sprintf(`machines "all" {
	agent { gc_delay = %q }
	plugin "hook" "site" { version = %s } # stays
	plugin "hook" "other" { version = "7.0.0" }
}
machines "masters" {
	master {
		plugin "hook" "site" {
			version   = %s
			config { version = "8.0.0" }
		}
	}
}
machines "own" {
	plugin "hook" "site" { version = null }
}
`, delay, all, masters)
}

func TestPluginVersionInFile(t *testing.T) {
	t.Parallel()
	site, s := Plugin{"hook", "site"}, &Stored{}
	step := func(outcome Outcome, want string) func(Change, error) {
		return func(c Change, err error) {
			t.Helper()
			if err != nil || c.Revision.Text != want {
				t.Fatalf("got %v and\n%s\nwant\n%s", err, c.Revision.Text, want)
			}
			s.History.begin(Entry{Revision: c.Revision, Replaces: s.Document.Current.Number, Outcome: outcome, Rollback: c.rollback})
			if s.Document.Assignments = nil; outcome == Applied {
				s.Document.Current = c.Revision
			} else if outcome == Unfinished {
				s.Document.Assignments = []clusterfile.Assignment{{Revision: c.Revision}}
			}
		}
	}
	first := fileWith("var.site", `"1.0.0"`, "1h")
	step(Applied, first)(s.ChangeTo(first), nil)
	if _, err := s.TakeBack(site); !errors.Is(err, ErrNoRollout) || !s.Has(site) || s.Has(Plugin{"isolator", "site"}) {
		t.Fatalf("after the first file: %v", err)
	}
	step(Applied, fileWith(`"1.10.0"`, `"1.10.0"`, "1h"))(s.Upgrade(site, "1.10.0"))
	later := fileWith(`"1.10.0"`, `"1.10.0"`, "2h")
	step(Unfinished, later)(s.ChangeTo(later), nil)
	if _, err := s.Upgrade(site, "2.0.0"); err == nil {
		t.Fatal("an upgrade has dropped another unfinished rollout")
	}
	step(Applied, later)(s.ChangeTo(later), nil)
	step(Failed, fileWith(`"2.0.0"`, `"2.0.0"`, "2h"))(s.Upgrade(site, "2.0.0"))
	for _, outcome := range []Outcome{Unfinished, Applied, Applied} { // it keeps the later change, and never goes further back
		step(outcome, fileWith("var.site", `"1.0.0"`, "2h"))(s.TakeBack(site))
	}
	step(Unfinished, fileWith(`"3.0.0"`, `"3.0.0"`, "2h"))(s.Upgrade(site, "3.0.0"))
	step(Applied, fileWith("var.site", `"1.0.0"`, "2h"))(s.TakeBack(site))
	step(Applied, fileWith("var.site", `"1.0.0"`, "2h"))(s.TakeBack(site))
}

func TestUpgradeInFileFromWindows(t *testing.T) {
	t.Parallel()
	var s Stored
	s.Document.Current.Text = strings.ReplaceAll(fileWith(`"1.0.0"`, `"1.0.0"`, "1h"), "\n", "\r\n")
	if c, err := s.Upgrade(Plugin{"hook", "site"}, "2.0.0"); err != nil || c.Revision.Text != fileWith(`"2.0.0"`, `"2.0.0"`, "1h") {
		t.Errorf("got %v and\n%s", err, c.Revision.Text)
	}
}
