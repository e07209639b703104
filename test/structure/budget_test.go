package structure

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
	"testing"
)

// The budgets of CONTRIBUTING.md. They count handwritten Go without tests, including comments and blank lines. They are never raised.
const (
	maxDaemonLines     = 118_000
	maxRepositoryLines = 360_000
	maxInternalFolders = 15
)

func TestBudgets(t *testing.T) {
	t.Setenv("GOOS", "linux")
	t.Setenv("GOARCH", "amd64")
	sources := readSources(t)
	total := 0
	for _, lines := range sources {
		total += lines
	}
	checkBudget(t, "lines in the repository", total, maxRepositoryLines)
	checkBudget(t, "lines in the daemon", daemonLines(t, sources), maxDaemonLines)
	checkBudget(t, "folders in internal", countFolders(t, "../../internal"), maxInternalFolders)
}

func checkBudget(t *testing.T, what string, n, budget int) {
	t.Helper()
	t.Logf("%s: %d of %d", what, n, budget)
	if n == 0 {
		t.Errorf("found no %s", what)
	}
	if n > budget {
		t.Errorf("too many %s; delete or share code, as CONTRIBUTING.md says under Budgets", what)
	}
}

// daemonLines counts the lines in package daemon and in all of our packages that it depends on, except for the SDK.
func daemonLines(t *testing.T, sources map[string]int) (lines int) {
	t.Helper()
	for _, p := range list(t, "../..", "-deps", "./host/internal/daemon") {
		folder, ours := strings.CutPrefix(p.ImportPath, module+"/")
		if !ours || below(p.ImportPath, sdk) {
			continue
		}
		for _, file := range p.GoFiles {
			lines += sources[path.Join(folder, file)]
		}
	}
	return lines
}

func countFolders(t *testing.T, dir string) (n int) {
	t.Helper()
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		if e.IsDir() {
			n++
		}
	}
	return n
}

// readSources counts the lines of each handwritten Go file that isn't a test, for all platforms. The keys are paths in the repository.
func readSources(t *testing.T) map[string]int {
	t.Helper()
	sources := map[string]int{}
	err := fs.WalkDir(os.DirFS("../.."), ".", func(name string, e fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case e.IsDir() && name != "." && (strings.HasPrefix(e.Name(), ".") || e.Name() == "node_modules"):
			return fs.SkipDir
		case e.IsDir() || !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go"):
			return nil
		}
		set := token.NewFileSet()
		file, err := parser.ParseFile(set, filepath.Join("../..", name), nil, parser.ParseComments|parser.SkipObjectResolution)
		if err == nil && !ast.IsGenerated(file) {
			sources[name] = set.File(file.Pos()).LineCount()
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return sources
}
