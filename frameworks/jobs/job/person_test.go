package job

import (
	"slices"
	"strings"
	"testing"
)

func TestSimilarPeopleHaveDifferentWorkspaces(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("a", 70)
	people := []string{
		"", "alice", "Alice", "alice-", "alice.b", "alice-b", "alice--b", "alice_b", "alice@example.com", "аlice", "李", "王",
		"alice/b", "workspace-of-alice", long, long + "b", WorkspaceKey("Alice"),
	}
	seen := map[string]string{}
	for _, person := range people {
		name := WorkspaceName(person)
		if other, taken := seen[name]; taken || !jobName().MatchString(name) {
			t.Errorf("%q gets the name %q, which is invalid or also that of %q", person, name, other)
		}
		seen[name] = person
		for _, derived := range []string{name, name + "/gpu", "web_" + name + ".retired-20200101-000000", strings.ToUpper(name)} {
			if got := WorkspaceKeys(derived); !slices.Equal(got, []string{WorkspaceKey(person)}) {
				t.Errorf("%q is reserved for %q, want only the key of %q", derived, got, person)
			}
		}
	}
	if got := WorkspaceName("alice"); got != "workspace-of-alice" {
		t.Errorf("got %q for a plain name", got)
	}
}

func TestEveryWayToMountAHomeCounts(t *testing.T) {
	t.Parallel()
	s := Spec{Task: Task{
		Volumes:          []Volume{{Name: "web_data"}, {Name: "web_workspace-of-a"}},
		DockerParameters: []string{"volume=web_workspace-of-b:/b", "v=web_workspace-of-c:/c", "volume=web_data:/workspace-of-x"},
		Containers:       []Container{{Task: Task{Volumes: []Volume{{Name: "web_workspace-of-d.gpu"}}}}},
	}}
	if got, want := s.HomeKeys(), []string{"a", "b", "c", "d"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
