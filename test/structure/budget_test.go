package structure

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
	"testing"
)

// The budgets of CONTRIBUTING.md. They count handwritten Go without tests, including comments and blank lines. They are never raised.
const (
	maxDaemonLines     = 114_000
	maxRepositoryLines = 333_000
	maxInternalFolders = 15
	maxMethods         = 80
)

// source is a handwritten Go file that isn't a test.
type source struct {
	lines int
	// receivers holds the receiver type of each method in the file.
	receivers []string
}

func TestBudgets(t *testing.T) {
	t.Setenv("GOOS", "linux")
	t.Setenv("GOARCH", "amd64")
	sources := readSources(t)
	total, methods := 0, map[string]int{}
	for name, s := range sources {
		total += s.lines
		for _, receiver := range s.receivers {
			methods[path.Dir(name)+"."+receiver]++
		}
	}
	checkBudget(t, "lines in the repository", total, maxRepositoryLines)
	checkBudget(t, "lines in the daemon", daemonLines(t, sources), maxDaemonLines)
	checkBudget(t, "folders in internal", countFolders(t, "../../internal"), maxInternalFolders)
	for _, folder := range []string{"frameworks", "plugins"} {
		largest := ""
		for name, n := range methods {
			if below(name, folder) && n > methods[largest] {
				largest = name
			}
		}
		checkBudget(t, "methods of "+largest, methods[largest], maxMethods)
	}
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
func daemonLines(t *testing.T, sources map[string]source) (lines int) {
	t.Helper()
	for _, p := range list(t, "../..", "-deps", "./host/internal/daemon") {
		folder, ours := strings.CutPrefix(p.ImportPath, module+"/")
		if !ours || below(p.ImportPath, sdk) {
			continue
		}
		for _, file := range p.GoFiles {
			lines += sources[path.Join(folder, file)].lines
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

// readSources returns the sources for all platforms, by their paths in the repository.
func readSources(t *testing.T) map[string]source {
	t.Helper()
	sources := map[string]source{}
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
			sources[name] = source{set.File(file.Pos()).LineCount(), receiversIn(file)}
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return sources
}

func receiversIn(file *ast.File) (receivers []string) {
	for _, d := range file.Decls {
		if f, ok := d.(*ast.FuncDecl); ok && f.Recv != nil {
			name, _, _ := strings.Cut(types.ExprString(f.Recv.List[0].Type), "[") // without type parameters
			receivers = append(receivers, strings.TrimPrefix(name, "*"))
		}
	}
	return receivers
}
