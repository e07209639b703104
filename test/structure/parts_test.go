package structure

import (
	"go/build"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// TestPartsExist checks that each line of test/parts.txt names a part, a package and tests that exist, and that no test is
// listed twice. A misspelled part would never run.
func TestPartsExist(t *testing.T) {
	t.Parallel()
	list, err := exec.CommandContext(t.Context(), "../../scripts/test", "list").Output()
	if err != nil {
		t.Fatal(err)
	}
	parts := []string{"quick"}
	for line := range strings.Lines(string(list)) {
		parts = append(parts, strings.Fields(line)[0])
	}
	listed := map[string]bool{}
	for line := range strings.Lines(textOf(t, "test/parts.txt")) {
		line, _, _ = strings.Cut(line, "#")
		words := strings.Fields(line)
		if len(words) == 0 {
			continue
		}
		if len(words) < 2 || !slices.Contains(parts, words[0]) {
			t.Errorf("%q doesn't start with one of %v and a package", line, parts)
			continue
		}
		pkg, names := words[1], words[2:]
		files, _ := fs.Glob(os.DirFS("../.."), pkg+"/*_test.go")
		if len(files) == 0 {
			t.Errorf("there are no tests in %s", pkg)
		}
		if len(names) == 0 {
			names = []string{""}
		}
		source := textOf(t, files...)
		for _, name := range names {
			switch {
			case strings.HasPrefix(name, "-"):
			case listed[pkg+" "+name]:
				t.Errorf("%s %s is listed twice", pkg, name)
			case name != "" && !strings.Contains(source, "\nfunc "+name+"("):
				t.Errorf("there is no test %s in %s", name, pkg)
			}
			listed[pkg+" "+name] = true
		}
	}
}

// TestEveryTestIsBuilt checks that scripts/test doesn't miss a test file because of a build constraint or a separate module.
func TestEveryTestIsBuilt(t *testing.T) {
	t.Parallel()
	vm := textOf(t, "scripts/cgroup2")
	err := fs.WalkDir(os.DirFS("../.."), ".", func(file string, _ fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if slices.Contains([]string{".git", "testdata", "node_modules"}, path.Base(file)) || file == "bin" || file == "data" {
			if info, err := os.Stat(filepath.Join("../..", file)); err == nil && info.IsDir() {
				return fs.SkipDir
			}
		}
		if !strings.HasSuffix(file, "_test.go") {
			return nil
		}
		dir := path.Dir(file)
		if module := moduleOf(dir); module != "." && module != "sdk" {
			t.Errorf("%s is in the module %s, which scripts/test doesn't test", file, module)
		}
		if !strings.Contains(textOf(t, file), "\nfunc Test") {
			return nil
		}
		built := builds(t, file, "linux") ||
			dir == "test/driver" && builds(t, file, "linux", "jvm") ||
			dir == "test/deployment" && builds(t, file, "linux", "deployment") ||
			strings.Contains(vm, "./"+dir) && builds(t, file, "linux", "cgroups2") ||
			dir == "test/vm" && builds(t, file, "linux", "packaged") ||
			strings.HasPrefix(file, "test/windows/") && builds(t, file, "windows")
		if !built {
			t.Errorf("no part of scripts/test builds %s", file)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// builds reports whether a file is part of its package for a system and build tags.
func builds(t *testing.T, file, system string, tags ...string) bool {
	t.Helper()
	c := build.Default
	c.GOOS, c.GOARCH, c.CgoEnabled, c.BuildTags = system, "amd64", true, tags
	ok, err := c.MatchFile(filepath.Join("../..", path.Dir(file)), path.Base(file))
	if err != nil {
		t.Fatal(err)
	}
	return ok
}

// moduleOf returns the folder of the module that a folder belongs to.
func moduleOf(dir string) string {
	for ; dir != "."; dir = path.Dir(dir) {
		if _, err := os.Stat(filepath.Join("../..", dir, "go.mod")); err == nil {
			break
		}
	}
	return dir
}

// textOf returns the text of some files of the repository.
func textOf(t *testing.T, files ...string) string {
	t.Helper()
	var all strings.Builder
	for _, file := range files {
		text, err := os.ReadFile(filepath.Join("../..", file))
		if err != nil {
			t.Fatal(err)
		}
		all.Write(text)
	}
	return all.String()
}
