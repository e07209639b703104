package policystore

import (
	"maps"
	"os"
	"regexp"
	"slices"
	"testing"
	"time"

	"golang.org/x/mod/semver"

	"github.com/mezzo-cluster/mezzo/internal/cluster/policyset"
	"github.com/mezzo-cluster/mezzo/internal/version"
	"github.com/mezzo-cluster/mezzo/sdk/document"
)

// twoReleases returns the files of two made-up releases, and a cluster that follows the first and has changed some of its files.
func twoReleases() (first, second policyset.Set, s State) {
	first = policyset.Set{
		"main.rego": "1", "main_test.rego": "1", "edited.rego": "1", "edited_test.rego": "1", "deleted.rego": "1", "dropped.rego": "1",
		"data.json": "1",
	}
	second = policyset.Set{
		"main.rego": "2", "main_test.rego": "2", "edited.rego": "2", "edited_test.rego": "2", "deleted.rego": "2", "new.rego": "2",
		"data.json": "2",
	}
	s = State{Authorizer: "opa", Files: maps.Clone(first)}
	s.Following = &Following{Releases: []Release{ReleaseOf("v8.0.0", first)}, Updated: "v8.0.0"}
	s.Files["edited.rego"], s.Files["own.rego"] = "site", "site"
	delete(s.Files, "deleted.rego")
	return first, second, s
}

func updated(t *testing.T, s State, u Update) State {
	t.Helper()
	changes, err := s.Updating(u, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	documents := document.Set{}
	for _, c := range changes {
		documents[c.Key] = document.Document{Version: 1, Data: c.Data}
	}
	if s, err = Decode(s.Authorizer, documents); err != nil {
		t.Fatal(err)
	}
	return s
}

func TestUpdateKeepsWhatTheSiteChanged(t *testing.T) {
	t.Parallel()
	_, second, s := twoReleases()
	u := s.UpdateTo("v9.0.0", second)
	want := policyset.Set{
		"main.rego": "2", "main_test.rego": "2", "edited.rego": "site", "edited_test.rego": "1", "new.rego": "2", "own.rego": "site",
		"data.json": "1",
	}
	if !maps.Equal(u.Files, want) || !slices.Equal(u.Edited, []string{"edited.rego"}) || !slices.Equal(u.Deleted, []string{"deleted.rego"}) {
		t.Errorf("got %+v, want the files %v", u, want)
	}
	s = updated(t, s, u)
	if s.Following.Due("v8.0.0") || s.Following.Due("v9.0.0") || !s.Following.Due("v10.0.0") || s.History[0].By != "Mezzo v9.0.0" {
		t.Errorf("after the update: %+v, history %v", s.Following, s.History)
	}
	if s.Following.Updated = ""; s.Following.Due("v8.0.0") {
		t.Error("an older master would undo the update")
	}
	s.Files = policyset.Set{"authz.rego": "site"}
	if u := s.UpdateTo("v10.0.0", policyset.Set{"newer.rego": "3"}); !maps.Equal(u.Files, s.Files) {
		t.Errorf("policies that replace the shipped ones became %v", u.Files)
	}
}

func TestOldFolderDoesntUndoAnUpdate(t *testing.T) {
	t.Parallel()
	_, second, before := twoReleases()
	s := updated(t, before, before.UpdateTo("v9.0.0", second))
	before.Files["own.rego"] = "changed"
	want := maps.Clone(s.Files)
	want["own.rego"] = "changed"
	if got, kept := s.KeepUpdates(before.Files); !maps.Equal(got, want) || len(kept) != 4 {
		t.Errorf("got %v, keeping %v, want %v", got, kept, want)
	}
	want["main.rego"] = "site"
	delete(want, "main_test.rego")
	if got, _ := s.KeepUpdates(want); !maps.Equal(got, want) || !slices.Equal(s.NewlyEdited(got), []string{"main.rego"}) {
		t.Errorf("a deliberate change became %v, with the edited files %v", got, s.NewlyEdited(got))
	}
}

func TestEachEarlierReleaseHasChecksums(t *testing.T) {
	t.Parallel()
	changelog, err := os.ReadFile("../../../CHANGELOG.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, heading := range regexp.MustCompile(`(?m)^## (\d+\.\d+\.\d+)$`).FindAllSubmatch(changelog, -1) {
		v := "v" + string(heading[1])
		known := slices.ContainsFunc(earlierReleases(), func(r Release) bool { return r.Version == v && r.Files["main.rego"] != "" })
		if !known && v != version.Source && semver.Compare(v, "v0.1.0") >= 0 {
			t.Errorf("save the output of `sha256sum *.rego` in configs/policies of %s as releases/%[1]s.sha256", v)
		}
	}
}
