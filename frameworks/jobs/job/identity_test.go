package job

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

func TestIdentitiesGetPathsAndAppearInDiffs(t *testing.T) {
	t.Parallel()
	before, after := Version{Spec: Spec{Name: "web", Task: Task{Command: "true"}}}, Version{Spec: Spec{Name: "web", Task: Task{Command: "true"}}}
	after.Spec.Task.Identities = []Identity{{Audience: "//iam.example.org/pools/a"}}
	for _, v := range []*Version{&before, &after} {
		if err := v.Spec.Normalize(); err != nil {
			t.Fatal(err)
		}
	}
	want := []string{
		`task.identity[0].audience: none -> "//iam.example.org/pools/a"`,
		`task.identity[0].path: none -> "identity/iam.example.org-pools-a.jwt"`,
	}
	if got := Diff(&before, &after); !slices.Equal(got, want) {
		t.Errorf("the differences are %q", got)
	}
}

func TestInvalidIdentities(t *testing.T) {
	t.Parallel()
	for want, task := range map[string]Task{
		"the audience is empty":            {Identities: []Identity{{}}},
		"has a space":                      {Identities: []Identity{{Audience: "a b"}}},
		"path must name a file":            {Identities: []Identity{{Audience: "a", Path: "x/../../y"}}},
		`is at "identity/a.jwt"; set path`: {Identities: []Identity{{Audience: "a"}, {Audience: "/a"}}},
		`is at "f"; set path`:              {Identities: []Identity{{Audience: "a", Path: "./f"}}, Files: map[string]string{"f": ""}},
		`another variable "V"`:             {Identities: []Identity{{Audience: "a", Env: "V"}}, Env: map[string]string{"V": ""}},
		"mode must be an octal number":     {Identities: []Identity{{Audience: "a", Mode: "9"}}},
		"key needs plugin = true":          {Secrets: []Secret{{Name: "db", Key: "password", Env: "V"}}},
		"for a token, use a block":         {Secrets: []Secret{{Name: "mezzo:identity", Plugin: true, File: "f"}}},
	} {
		task.Command = "true"
		s := Spec{Name: "web", Task: task}
		if err := s.Normalize(); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
