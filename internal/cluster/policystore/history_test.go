package policystore

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/cluster/policyset"
	"github.com/mezzo-cluster/mezzo/sdk/document"
)

// pushed returns the state after a push. It checks that each change expects its document's current version.
func pushed(t *testing.T, s State, files policyset.Set) State {
	t.Helper()
	changes, err := s.Changes(files, Push{By: "ann", At: time.Now()})
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range changes {
		if err := c.Validate(); err != nil || c.Replaces != s.versions[c.Key] {
			t.Fatalf("%s replaces version %d, want %d: %v", c.Key, c.Replaces, s.versions[c.Key], err)
		}
		if s.versions[c.Key]++; c.Delete {
			delete(s.versions, c.Key)
		}
		if !c.Delete && (c.Audience == document.Cluster) != (c.Key == s.Authorizer.Key()) {
			t.Errorf("%s has the audience %s; agents need only the policies in force", c.Key, c.Audience)
		}
		if c.Key == s.Authorizer.historyKey() {
			var h history
			if err := json.Unmarshal(c.Data, &h); err != nil {
				t.Fatal(err)
			}
			s.History = h.Pushes
		}
	}
	return s
}

func TestHistoryIsBounded(t *testing.T) {
	t.Parallel()
	s := State{Authorizer: "opa", versions: map[document.Key]uint64{}}
	set := func(i int) policyset.Set { return policyset.Set{"p.rego": fmt.Sprint("# ", i)} }
	for i := range 2 * Kept {
		s = pushed(t, s, set(i))
	}
	if len(s.History) != Kept || len(s.versions) != Kept+2 {
		t.Errorf("got %d pushes in %d documents", len(s.History), len(s.versions))
	}
	if p, err := s.Find(set(Kept).Revision()[:8]); err != nil || s.versions[s.Authorizer.filesKey(p)] == 0 {
		t.Errorf("the oldest push has no files: %+v, %v", p, err)
	}
	if p, err := s.Find(set(Kept - 1).Revision()); err == nil {
		t.Errorf("found the forgotten push %+v", p)
	}
	if p, _ := s.Previous(); p.Revision != set(2*Kept-2).Revision() {
		t.Errorf("got the previous push %+v", p)
	}
}

func TestFilesThatCannotBeShared(t *testing.T) {
	t.Parallel()
	for want, files := range map[string]policyset.Set{
		"a.rego isn't valid UTF-8": {"a.rego": "# caf\xe9"},
		"OPA bundle":               {"data.json": strings.Repeat(" ", document.MaxSize)},
		"rename the file":          {`a\b.rego`: ""},
	} {
		if _, err := (State{Authorizer: "opa"}).Changes(files, Push{}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	for _, name := range []string{"../a.rego", "/a.rego", ".git/a.json", "a/../../b.rego", "run.sh"} {
		if _, err := policyset.Decode(fmt.Appendf(nil, `{"files": {%q: ""}}`, name)); err == nil {
			t.Errorf("a document may have the file %s", name)
		}
	}
}

func TestNewClusterNamesNobody(t *testing.T) {
	t.Parallel()
	changes, err := Initial("opa", "admin", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	files, err := policyset.Decode(changes[0].Data)
	if err != nil || files["main.rego"] == "" || files["main_test.rego"] == "" || len(Grants(files)) > 0 {
		t.Errorf("got the files %q and the warnings %q: %v", files.Names(), Grants(files), err)
	}
}

func TestGrants(t *testing.T) {
	t.Parallel()
	got := Grants(policyset.Set{
		"a.json": "\ufeff" + `{"admins": ["operator"], "admin_groups": []}`, "b.yaml": "teams:\r\n  web: {}\r\n",
		"c.yaml": "admins: []\nteams: {}\n", "site/data.json": `{"admins": ["x"]}`, "d.json": `[]`,
	})
	for i := range got {
		got[i], _, _ = strings.Cut(got[i], ". ")
	}
	if want := []string{"a.json names administrators (operator)", "b.yaml names administrators or teams"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
