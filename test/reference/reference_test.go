package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/jobfile"
	"github.com/mezzo-cluster/mezzo/host/hosttest"
)

// The generator works at the top of the repository.
func TestMain(m *testing.M) {
	check(os.Chdir("../.."))
	m.Run()
}

func TestPagesAreCurrent(t *testing.T) {
	t.Parallel()
	for _, name := range outputs() {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var fresh string
			if err := try(func() { fresh = generate(name) }); err != nil {
				t.Fatal(err)
			}
			has, want := strings.Split(read(filepath.Join(pagesDir, name))+"(end)", "\n"), strings.Split(fresh+"(end)", "\n")
			for i := range min(len(has), len(want)) {
				if has[i] != want[i] {
					t.Fatalf("%s is stale: run `make reference`. Line %d is\n%s\nand should be\n%s", name, i+1, has[i], want[i])
				}
			}
		})
	}
}

// The generator refuses to write a page that would leave something out.
func TestGaps(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "hook-site")
	check(os.Mkdir(dir, 0o700))
	check(os.WriteFile(filepath.Join(dir, "main.go"), []byte("package main\n"+
		"var _ = serve.Doc(\"A hook.\")\n"+
		"type Config struct { Size int `config:\"size\"` }\n"+
		"type file struct { Count int `hcl:\"count\"` }\n"), 0o600))
	bare := &struct{ Port int }{}
	for want, work := range map[string]func(){
		"size has no description":  func() { plugin(dir) },
		"count has no description": func() { parts{}.addHCL(dir, "main.file") },
		"port has no description": func() {
			settingsTable("master", []setting{{name: "port", doc: field{name: "Port", comment: "Other is not about it."}.description(nil)}})
		},
		"doesn't say where it's stored": func() {
			daemonBlock(hosttest.ConfigBlock{Defaults: &hosttest.ConfigTLS{}, Attributes: []hosttest.ConfigAttribute{{Name: "port"}}})
		},
		"other has no description": func() {
			daemonBlock(hosttest.ConfigBlock{Defaults: &hosttest.ConfigTLS{}, Attributes: []hosttest.ConfigAttribute{{Name: "other", Value: &bare.Port}}})
		},
		`"master/new"`:               func() { explain("master/{a,b} Two.", []string{"master/a", "master/b", "master/new"}) },
		"master/b, but no daemon":    func() { explain("master/{a,b} Two.", []string{"master/a"}) },
		`markers for the parts ["a"`: func() { parts{"a": "text"}.fill("# Page\n") },
		`no part "b"`:                func() { parts{}.fill("<!-- generated: b -->\n<!-- end generated -->") },
	} {
		if err := try(work); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got the error %v, want one with %s", err, want)
		}
	}
}

func TestLinksInProse(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"See docs/gangs.md.":                    "See [gangs.md](../gangs.md).",
		"See docs/batch-jobs.md#arrays.":        "See [batch-jobs.md#arrays](../batch-jobs.md#arrays).",
		"(docs/reference/limits.md#the-gate) a": "([limits.md#the-gate](limits.md#the-gate)) a",
		"`docs/batch-jobs.md#arrays`":           "`docs/batch-jobs.md#arrays`",
	} {
		if got := prose(text); got != want {
			t.Errorf("%s became %s, want %s", text, got, want)
		}
	}
}

var hclExample = regexp.MustCompile("(?s)```hcl\n(.*?)```")

// All HCL in the manual parses. Blocks of masters and agents have only settings that exist.
func TestExamples(t *testing.T) {
	t.Parallel()
	known := map[string]bool{}
	for _, b := range hosttest.ConfigBlocks() {
		for _, a := range b.Attributes {
			known[strings.Fields(b.Name)[0]+"."+a.Name], known[strings.Fields(b.Name)[0]] = true, true
		}
	}
	var visit func(page string, body *hclsyntax.Body)
	visit = func(page string, body *hclsyntax.Body) {
		for _, b := range body.Blocks {
			if !known[b.Type] {
				continue
			}
			for name := range b.Body.Attributes {
				if !known[b.Type+"."+name] {
					t.Errorf("%s: a %s block has no setting %s", page, b.Type, name)
				}
			}
			visit(page, b.Body)
		}
	}
	all := append(must(filepath.Glob("docs/*.md")), must(filepath.Glob("docs/*/*.md"))...)
	for _, page := range append(all, "README.md") {
		for i, m := range hclExample.FindAllStringSubmatch(read(page), -1) {
			file, problems := hclsyntax.ParseConfig([]byte(m[1]), fmt.Sprintf("%s, example %d", page, i+1), hcl.InitialPos)
			if problems.HasErrors() {
				t.Error(problems)
				continue
			}
			visit(page, file.Body.(*hclsyntax.Body))
		}
	}
}

func TestFirstExamplesLoad(t *testing.T) {
	t.Parallel()
	first := func(page string) string {
		path := filepath.Join(t.TempDir(), "example.hcl")
		check(os.WriteFile(path, []byte(hclExample.FindStringSubmatch(read(page))[1]), 0o600))
		return path
	}
	if _, err := hosttest.LoadUnlockedConfig(first("docs/manual-settings.md")); err != nil {
		t.Error(err)
	}
	if _, err := must(jobfile.Open(first(filepath.Join(pagesDir, "job-file.md")))).Jobs(nil); err != nil {
		t.Error(err)
	}
}
