//go:build unix

package pack

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func runGit(t *testing.T, dir string, args ...string) {
	t.Helper()
	args = append([]string{"-C", dir, "-c", "user.name=test", "-c", "user.email=test@example.test"}, args...)
	if out, err := exec.Command("git", args...).CombinedOutput(); err != nil {
		t.Fatalf("git %v: %v: %s", args, err, out)
	}
}

func expectFacts(t *testing.T, source string, want ...string) {
	t.Helper()
	l, err := list(t.Context(), Options{Source: source, All: true})
	must(t, err)
	l.askGit(t.Context())
	got := strings.FieldsFunc(string(l.facts), func(r rune) bool { return r == 0 })
	if !slices.Equal(got, want) || len(l.warnings) > 0 {
		t.Errorf("%s: got %q and %q, want %q", source, got, l.warnings, want)
	}
}

func TestGitFacts(t *testing.T) {
	t.Parallel()
	dir := folder(t, map[string]string{
		".gitignore": "*.db\ndata/\n", "src/app": "", "src/a.db": "", "src/lost": "", "src/old": "", "data/inner/rows": "",
	})
	source := filepath.Join(dir, "src")
	expectFacts(t, source)
	runGit(t, dir, "init")
	expectFacts(t, source, "ia.db")
	runGit(t, dir, "add", ".")
	runGit(t, dir, "commit", "-m", "first")
	runGit(t, dir, "rm", "src/old")
	must(t, os.Rename(filepath.Join(source, "lost"), filepath.Join(source, "untracked")))
	expectFacts(t, source, "ia.db", "capp", "mlost")
	expectFacts(t, filepath.Join(source, "a.db"), "ia.db")
	expectFacts(t, filepath.Join(dir, "data", "inner"), "irows")

	nested := filepath.Join(dir, "data", "nested")
	must(t, os.MkdirAll(filepath.Join(nested, "more"), 0o755))
	runGit(t, nested, "init")
	l, err := list(t.Context(), Options{Source: nested, All: true})
	must(t, err)
	if l.askGit(t.Context()); !strings.Contains(string(l.facts), "i.git/HEAD\x00") {
		t.Errorf("Git's own files don't count as ignored: %q", l.facts)
	}
}

// A deployment from CI must not replace the instances if the files are the same.
func TestShallowCloneHasTheSameDigest(t *testing.T) {
	t.Parallel()
	dir, clone := folder(t, map[string]string{"src/app": "1", "src/old": "1"}), t.TempDir()
	for _, args := range [][]string{
		{"init"}, {"add", "."}, {"commit", "-m", "first"}, {"rm", "src/old"}, {"commit", "-m", "second"},
		{"clone", "--depth=1", "file://" + dir, clone},
	} {
		runGit(t, dir, args...)
	}
	full, entries := packed(t, Options{Source: filepath.Join(dir, "src"), All: true, Git: true})
	shallow, _ := packed(t, Options{Source: filepath.Join(clone, "src"), All: true, Git: true})
	if full.Digest != shallow.Digest || len(entries) != 2 {
		t.Errorf("got the digests %s and %s, and the entries %v", full.Digest, shallow.Digest, entries)
	}
}
