package structure

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"golang.org/x/mod/modfile"
	gomodule "golang.org/x/mod/module"
)

const sdkModule = "github.com/mezzo-cluster/mezzo/sdk"

// `go install` builds with the SDK version that go.mod requires, not with the repository's sdk folder. The two must match.
func TestPinnedSDK(t *testing.T) {
	t.Parallel()
	const remedy = "run `make pin-sdk`, and commit the result"
	version := requiredSDK(t)
	for file, texts := range map[string][]string{"go.work": {" => ./sdk"}, "go.sum": {" h1:", "/go.mod h1:"}} {
		for _, text := range texts {
			if want := sdkModule + " " + version + text; !strings.Contains(textOf(t, file), want) {
				t.Errorf("%s doesn't have %q: %s", file, want, remedy)
			}
		}
	}
	commit, err := gomodule.PseudoVersionRev(version)
	if err != nil {
		commit = "sdk/" + version // the commit has a tag
	}
	if _, err := runGit(t, "merge-base", "--is-ancestor", commit, "HEAD"); err != nil {
		t.Fatalf("go.mod requires the SDK of %s, which isn't in HEAD's history (%v). In a shallow clone, run `git fetch --unshallow`. "+
			"After a rebase, %s", commit, err, remedy)
	}
	changed, err := runGit(t, "diff", "--name-only", commit, "HEAD", "--", "sdk")
	if err != nil {
		t.Fatal(err)
	}
	if changed != "" {
		t.Errorf("go.mod requires the SDK of %s, so `go install` misses later changes: %s\n%s", commit, remedy, changed)
	}
}

// `go install` refuses a module that has a replace or an exclude.
func TestModulesCanBeInstalled(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"go.mod", "sdk/go.mod"} {
		if f := moduleFile(t, name); len(f.Replace)+len(f.Exclude) > 0 {
			t.Errorf("%s must have no replace or exclude", name)
		}
	}
}

func moduleFile(t *testing.T, name string) *modfile.File {
	t.Helper()
	f, err := modfile.Parse(name, []byte(textOf(t, name)), nil)
	if err != nil {
		t.Fatal(err)
	}
	return f
}

func requiredSDK(t *testing.T) string {
	t.Helper()
	for _, r := range moduleFile(t, "go.mod").Require {
		if r.Mod.Path == sdkModule {
			return r.Mod.Version
		}
	}
	t.Fatal("go.mod doesn't require the SDK")
	return ""
}

// runGit returns the output of a git command in the repository.
func runGit(t *testing.T, args ...string) (string, error) {
	out, err := exec.CommandContext(t.Context(), "git", append([]string{"-C", "../.."}, args...)...).CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("git %s: %w: %s", args[0], err, out)
	}
	return string(out), nil
}
