package structure

import (
	"bytes"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// The limits of CONTRIBUTING.md, in lines.
const (
	maxFile     = 500
	maxFunction = 60
)

// TestSizes checks handwritten Go files for all platforms. Functions in tests may be longer.
func TestSizes(t *testing.T) {
	for _, dir := range []string{"cli", "examples", "frameworks", "host", "internal", "libmesos", "plugins", "sdk", "test", "tools"} {
		err := filepath.WalkDir(filepath.Join("../..", dir), func(path string, _ fs.DirEntry, err error) error {
			if err == nil && strings.HasSuffix(path, ".go") {
				checkSizes(t, path)
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
}

func checkSizes(t *testing.T, path string) {
	t.Helper()
	set := token.NewFileSet()
	file, err := parser.ParseFile(set, path, nil, parser.ParseComments|parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	if ast.IsGenerated(file) {
		return
	}
	lines := set.File(file.Pos())
	if n := lines.LineCount(); n > maxFile {
		t.Errorf("%s has %d lines, more than %d", path, n, maxFile)
	}
	for _, d := range file.Decls {
		if f, ok := d.(*ast.FuncDecl); ok && !strings.HasSuffix(path, "_test.go") {
			if n := lines.Line(f.End()) - lines.Line(f.Pos()) + 1; n > maxFunction {
				t.Errorf("%s: %s has %d lines, more than %d", path, f.Name, n, maxFunction)
			}
		}
	}
}

// TestWindowsShare checks that the agent stays one program for all systems: files for Windows are less than a tenth of it. Of the
// daemon's package, which the master uses too, it counts only those.
func TestWindowsShare(t *testing.T) {
	agent := regexp.MustCompile(`^(internal/(agent|api/agentapi|api/executorapi|plugin)|cmd/mezzo-fetch)/`)
	var all, windows int
	host := os.DirFS("../../host")
	err := fs.WalkDir(host, ".", func(path string, _ fs.DirEntry, err error) error {
		forWindows := strings.HasSuffix(path, "_windows.go") || strings.HasPrefix(path, "cmd/mezzo-agent/")
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") || !forWindows && !agent.MatchString(path) {
			return err
		}
		text, err := fs.ReadFile(host, path)
		lines := bytes.Count(text, []byte("\n"))
		if all += lines; forWindows {
			windows += lines
		}
		return err
	})
	t.Logf("%d of %d lines are for Windows", windows, all)
	if err != nil || windows*10 >= all {
		t.Fatal("too many", err)
	}
}
