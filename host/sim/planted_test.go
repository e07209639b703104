//go:build !race

package sim_test

import (
	"context"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"
)

// planted is a bug that the simulator must find: an edit to one file, whose path is relative to host/internal.
// Its old text must occur there exactly once.
type planted struct{ name, file, old, wrong string }

// violation is what TestSeeds prints about a seed that broke a rule.
var violation = regexp.MustCompile(`seed \d+: .*`)

// TestPlantedBugsApply checks that every planted bug still matches the code.
func TestPlantedBugsApply(t *testing.T) {
	for _, bug := range plantedBugs {
		bug.source(t)
	}
}

// TestPlantedBugs checks that the fixed seeds find every planted bug.
func TestPlantedBugs(t *testing.T) {
	free := make(chan struct{}, workers)
	for _, bug := range plantedBugs {
		t.Run(bug.name, func(t *testing.T) {
			t.Parallel()
			free <- struct{}{}
			defer func() { <-free }()
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
			defer cancel()
			binary := bug.build(ctx, t)
			out, err := exec.CommandContext(ctx, binary, "-test.run", "^TestSeeds$", "-once").CombinedOutput()
			if err == nil || !strings.Contains(string(out), replayHint) {
				t.Fatalf("no seed found the bug: %v\n%s", err, out)
			}
			t.Logf("%s", violation.Find(out))
		})
	}
}

// build compiles this package's tests with the bug.
func (b planted) build(ctx context.Context, t *testing.T) (binary string) {
	t.Helper()
	dir := t.TempDir()
	wrong, overlay := filepath.Join(dir, "wrong.go"), filepath.Join(dir, "overlay.json")
	binary = filepath.Join(dir, "sim.test")
	path, source := b.source(t)
	replace, err := json.Marshal(map[string]any{"Replace": map[string]string{path: wrong}})
	if err != nil {
		t.Fatal(err)
	}
	for name, content := range map[string]string{wrong: source, overlay: string(replace)} {
		if err := os.WriteFile(name, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	build := exec.CommandContext(ctx, "go", "test", "-c", "-ldflags", "-s -w", "-overlay", overlay, "-o", binary, ".")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build: %v\n%s", err, out)
	}
	return binary
}

// source returns the path of the file that has the bug, and its text with the bug.
func (b planted) source(t *testing.T) (path, text string) {
	t.Helper()
	path, err := filepath.Abs(filepath.Join("..", "internal", b.file))
	if err != nil {
		t.Fatal(err)
	}
	right, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if n := strings.Count(string(right), b.old); n != 1 {
		t.Errorf("planted bug %q: %s contains its old text %d times, not once:\n%s", b.name, b.file, n, b.old)
	}
	return path, strings.Replace(string(right), b.old, b.wrong, 1)
}
