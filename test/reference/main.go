// Command reference rewrites the generated parts of the pages in docs/reference. `make reference` runs it, and its test fails if a page
// is stale. It also writes the job scheduler's OpenAPI description and the policy schemas. Tests in authorizer-opa check the schemas.
//
// A part is the text between the lines <!-- generated: NAME --> and <!-- end generated -->. Settings are described by the
// comments or tags of their fields. Commands and metrics come from the programs in bin/. No shipped program links this code.
package main

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/plugins/authorizer-opa/policyschema"
)

// These paths are relative to the repository root. The generator finds all other sources through its imports.
const (
	module       = "github.com/mezzo-cluster/mezzo"
	pagesDir     = "docs/reference"
	schemasDir   = "configs/schemas"
	binDir       = "bin"
	pluginsDir   = "plugins"
	abilityFile  = "sdk/isolator/ability.go"
	jobsDir      = "frameworks/jobs"
	jobsAPIDir   = "frameworks/jobs/apiserver"
	podFileDir   = "cli"
	meaningsFile = "host/internal/api/metrics/meanings.txt"
)

// parts maps the names in a page's markers to their generated text.
type parts map[string]string

// pages maps each page to the function that generates its parts. The functions must run in the repository root.
var pages = map[string]func() parts{
	"settings.md":        settings,
	"plugin-settings.md": pluginSettings,
	"job-file.md":        jobFile,
	"commands.md":        commands,
	"metrics.md":         metrics,
	"wire.md":            abilities,
}

func main() {
	for name, schema := range map[string]*policyschema.Schema{"input.json": policyschema.Input(), "data.json": policyschema.Data()} {
		if err := os.WriteFile(filepath.Join(schemasDir, name), schema.JSON(), 0o644); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
	}
	for _, name := range outputs() {
		if err := try(func() { check(os.WriteFile(filepath.Join(pagesDir, name), []byte(generate(name)), 0o644)) }); err != nil {
			fmt.Fprintf(os.Stderr, "generate %s: %v\n", name, err)
			os.Exit(1)
		}
	}
}

// outputs returns the names of the files in pagesDir that are generated, or have generated parts.
func outputs() []string { return append(slices.Sorted(maps.Keys(pages)), openAPIFile) }

// generate returns the up-to-date content of one of the outputs.
func generate(name string) string {
	if name == openAPIFile {
		return openAPI()
	}
	return pages[name]().fill(read(filepath.Join(pagesDir, name)))
}

var marked = regexp.MustCompile(`(?s)<!-- generated: (.+?) -->\n.*?<!-- end generated -->`)

// fill inserts the parts between their markers. Every part must have a marker, and every marker must have a part.
func (p parts) fill(page string) string {
	left := maps.Clone(p)
	page = marked.ReplaceAllStringFunc(page, func(old string) string {
		name := marked.FindStringSubmatch(old)[1]
		require(left[name] != "", "there is no part %q, or the page has it twice", name)
		delete(left, name)
		return fmt.Sprintf("<!-- generated: %s -->\n\n%s\n\n<!-- end generated -->", name, strings.TrimSpace(p[name]))
	})
	require(len(left) == 0, "the page needs markers for the parts %q", slices.Sorted(maps.Keys(left)))
	return page
}

// failure is the panic value that aborts a page. The try function recovers it. The generator panics because no step can handle an error.
type failure struct{ error }

func try(work func()) (err error) {
	defer func() {
		r := recover()
		if f, ok := r.(failure); ok {
			err = f.error
		} else if r != nil {
			panic(r)
		}
	}()
	work()
	return nil
}

func require(ok bool, format string, args ...any) {
	if !ok {
		panic(failure{fmt.Errorf(format, args...)})
	}
}

func check(err error) { require(err == nil, "%v", err) }

func must[T any](value T, err error) T {
	check(err)
	return value
}

func read(path string) string { return string(must(os.ReadFile(path))) }
