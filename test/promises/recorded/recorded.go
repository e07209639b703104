// Package recorded compares the current code with data that earlier commits recorded in test/promises/testdata, one folder per commit.
//
// scripts/record-promises copies this package and its tests into those commits. It runs the tests there with
// MEZZO_RECORD set to the commit's folder, which makes them record data instead of comparing it. To build in old
// commits, the package imports only the standard library.
package recorded

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// Release is the commit of the latest release.
const Release = "420ba1780"

// Recording reports whether tests should write their data instead of checking it.
func Recording() bool { return os.Getenv("MEZZO_RECORD") != "" }

func output(file string) string { return filepath.Join(os.Getenv("MEZZO_RECORD"), file) }

// Must ends the test if one of the errors isn't nil.
func Must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// Run runs a program in a folder, and returns its output. It ends the test if the program fails.
func Run(t *testing.T, dir string, args ...string) string {
	t.Helper()
	var errs strings.Builder
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Dir, cmd.Stderr = dir, &errs
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s%s", strings.Join(args, " "), err, out, &errs)
	}
	return string(out)
}

// Root returns the top folder of the repository.
func Root(t *testing.T) string {
	t.Helper()
	dir, err := os.Getwd()
	for ; err == nil && dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if _, missing := os.Stat(filepath.Join(dir, "test", "promises")); missing == nil {
			return dir
		}
	}
	t.Fatalf("the working directory isn't in the repository (%v)", err)
	return ""
}

// Checkout returns a temporary folder with a release's files: all of them, or those that match the paths.
func Checkout(t *testing.T, release string, paths ...string) string {
	t.Helper()
	if out, err := exec.Command("git", "-C", Root(t), "cat-file", "-e", release+"^{commit}").CombinedOutput(); err != nil {
		t.Fatalf("this test needs the release, commit %s, which isn't in this checkout's history: "+
			"run `git fetch --unshallow`, or use a full clone (%v: %s)", release, err, out)
	}
	archive, dir := filepath.Join(t.TempDir(), "release.tar"), t.TempDir()
	Run(t, Root(t), append([]string{"git", "archive", "-o", archive, release, "--"}, paths...)...)
	Run(t, dir, "tar", "-xf", archive, "--no-same-owner", "--no-same-permissions")
	return dir
}

// Data is what one commit has recorded under a name: a JSON document, a folder, or both.
type Data struct {
	Commit string
	path   string // the recording's path, without the file extension
}

// Each runs a subtest for each commit that has recorded this file. It fails if no commit has.
func Each(t *testing.T, file string, check func(*testing.T, Data)) {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(Root(t), "test", "promises", "testdata", "*", file))
	if len(paths) == 0 {
		Must(t, err, fmt.Errorf("no commit has recorded %s: see scripts/record-promises", file))
	}
	for _, path := range paths {
		name, _, _ := strings.Cut(file, ".")
		d := Data{Commit: filepath.Base(filepath.Dir(path)), path: filepath.Join(filepath.Dir(path), name)}
		t.Run(name+"@"+d.Commit, func(t *testing.T) { check(t, d) })
	}
}

// Beside returns what the same commit has recorded under another name.
func (d Data) Beside(name string) Data {
	return Data{Commit: d.Commit, path: filepath.Join(filepath.Dir(d.path), name)}
}

// SaveJSON records a value as NAME.json.
func SaveJSON(t *testing.T, name string, value any) {
	t.Helper()
	text, err := json.Marshal(value)
	Must(t, err, os.WriteFile(output(name+".json"), append(text, '\n'), 0o644))
}

// JSON returns what SaveJSON has recorded.
func (d Data) JSON(t *testing.T) []byte {
	t.Helper()
	text, err := os.ReadFile(d.path + ".json")
	Must(t, err)
	return text
}

// SaveFolder records a folder as NAME.tar.gz, with its owners and extended attributes.
func SaveFolder(t *testing.T, name, dir string) {
	t.Helper()
	Run(t, dir, "tar", "--xattrs", "--xattrs-include=trusted.*", "--numeric-owner", "--sort=name", "--sparse", "-czf", output(name+".tar.gz"), ".")
}

// Unpack extracts what SaveFolder recorded into dir, and returns dir.
func (d Data) Unpack(t *testing.T, dir string) string {
	t.Helper()
	Run(t, dir, "tar", "--xattrs", "--xattrs-include=trusted.*", "--numeric-owner", "-xzf", d.path+".tar.gz")
	return dir
}
