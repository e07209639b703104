package main

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/cli"
)

const (
	untidy = "# About.\njob \"a\"{\n\tcount=1 // one\n  command   = <<EOT\n\t a  =  1 \nEOT\n}\n"
	tidy   = "# About.\njob \"a\" {\n  count   = 1 // one\n  command = <<EOT\n\t a  =  1 \nEOT\n}\n"
)

func runFmt(input string, args ...string) (string, error) {
	var out strings.Builder
	root := newRoot()
	root.SetIn(strings.NewReader(input))
	root.SetOut(&out)
	root.SetArgs(append([]string{"fmt", "-o", "table"}, args...))
	err := root.Execute()
	return out.String(), err
}

func TestFmtStandardInput(t *testing.T) {
	t.Parallel()
	for name, saved := range map[string]func(string) string{
		"plain":            func(s string) string { return s },
		"Windows":          func(s string) string { return "\ufeff" + strings.ReplaceAll(s, "\n", "\r\n") },
		"no final newline": strings.TrimSpace,
	} {
		if got, err := runFmt(saved(untidy), "-"); err != nil || got != saved(tidy) {
			t.Errorf("%s: got %q, %v", name, got, err)
		}
		if got, err := runFmt(saved(tidy), "--check", "-"); err != nil || got != "" {
			t.Errorf("%s: --check says %q, %v", name, got, err)
		}
	}
	for input, want := range map[string]string{
		"a = 30s\n": "stdin:1:5: Missing quotes", "\xff\xfea\x00=\x001\x00": "save it as UTF-8", `{"a": 1}`: "JSON",
	} {
		if got, err := runFmt(input, "-"); err == nil || !strings.Contains(err.Error(), want) || got != "" {
			t.Errorf("%q: got %q, %v", input, got, err)
		}
	}
}

func TestFmtFolder(t *testing.T) {
	t.Parallel()
	dir, broken := t.TempDir(), "a   = {\n"
	at := func(name string) string { return filepath.Join(dir, name) }
	expect := func(want map[string]string) {
		t.Helper()
		for name, text := range want {
			if got, err := os.ReadFile(at(name)); err != nil || string(got) != text {
				t.Errorf("%s has %q, %v", name, got, err)
			}
		}
	}
	files := map[string]string{"a.hcl": broken, "b.hcl": untidy, "target": untidy, "other": untidy, "sub/c.hcl": untidy}
	err := os.Mkdir(at("sub"), 0o700)
	for name, text := range files {
		err = errors.Join(err, os.WriteFile(at(name), []byte(text), 0o600))
	}
	if err := errors.Join(err, os.Symlink("target", at("link.hcl")), os.Symlink("nowhere", at(".#b.hcl")), os.Link(at("b.hcl"), at("hard"))); err != nil {
		t.Fatal(err)
	}
	before, _ := os.Stat(at("b.hcl"))
	if out, err := runFmt("", "--check", at("b.hcl")); err != cli.ExitError(1) || out != at("b.hcl")+"\n" {
		t.Errorf("--check: got %q, %v", out, err)
	}
	expect(files)
	if out, err := runFmt("", dir); err == nil || !strings.Contains(err.Error(), "a.hcl:") || out != at("b.hcl")+"\n"+at("link.hcl")+"\n" {
		t.Errorf("got %q, %v", out, err)
	}
	expect(map[string]string{"a.hcl": broken, "b.hcl": tidy, "hard": tidy, "target": tidy, "other": untidy, "sub/c.hcl": untidy})
	if after, _ := os.Stat(at("b.hcl")); after.Mode() != before.Mode() {
		t.Errorf("the mode was %v, and is %v", before.Mode(), after.Mode())
	}
	runFmt("", "--recursive", dir)
	expect(map[string]string{"sub/c.hcl": tidy})
}

func TestShippedFilesAreFormatted(t *testing.T) {
	t.Parallel()
	args := []string{"--check", "--recursive"}
	for _, folder := range []string{"configs", "deploy", "examples", "frameworks", "test/windows", "windows"} {
		args = append(args, "../../../"+folder)
	}
	if out, err := runFmt("", args...); err != nil {
		t.Errorf("run mezzo fmt on these files: %v\n%s", err, out)
	}
}
