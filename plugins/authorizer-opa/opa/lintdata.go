package opa

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/open-policy-agent/opa/v1/ast"
	"github.com/open-policy-agent/opa/v1/util"

	"github.com/mezzo-cluster/mezzo/plugins/authorizer-opa/policyschema"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// dataChecker checks the policies' data against its schema. It runs after the linter has found which keys the rules read. For policies
// not based on the shipped ones, it reports only two mistakes: a boolean in quotes, and a misspelling of a key that the rules read.
type dataChecker struct {
	*linter
	roots    []string   // the files and folders of the policies
	files    []dataFile // nil until there is a finding
	findings []authorizer.Finding
}

func (d *dataChecker) check(v any, schema *policyschema.Schema, path ast.Ref) {
	switch x := v.(type) {
	case map[string]any:
		if schema.Type == policyschema.Object {
			d.object(x, schema, path)
			return
		}
	case []any:
		if schema.Type == policyschema.Array {
			for i, item := range x {
				d.check(item, schema.Items, path.Append(ast.IntNumberTerm(i)))
			}
			return
		}
	case string:
		if schema.Type == policyschema.String {
			d.text(x, schema, path)
			return
		}
		if word := strings.ToLower(x); schema.Type == policyschema.Boolean && (word == "true" || word == "false") {
			d.report(wrongType, path, "must be a boolean, not a string; write %s without quotes", word)
			return
		}
	}
	if got, err := ast.InterfaceToValue(v); err == nil && d.shipped && ast.ValueName(got) != schema.Type {
		d.report(wrongType, path, "must be %s, not %s", typeNames[schema.Type], typeNames[ast.ValueName(got)])
	}
}

func (d *dataChecker) object(o map[string]any, schema *policyschema.Schema, path ast.Ref) {
	names := schema.Names()
	for key, v := range o {
		at, known := path.Append(ast.StringTerm(key)), schema.Properties[key]
		switch {
		case schema.Elements() != nil:
			d.check(v, schema.Elements(), at)
		case known != nil && (d.shipped || d.read[key]):
			d.check(v, known, at)
		case !d.read[key]:
			if near := nearMiss(key, names); near != "" && d.read[near] {
				d.report("unknown_key", at, "has no effect, because no rule reads it%s", suggest(near))
			}
		}
	}
}

func (d *dataChecker) text(text string, schema *policyschema.Schema, path ast.Ref) {
	switch near := nearMiss(text, schema.Examples); {
	case !d.shipped:
	case near != "":
		d.report(unknownValue, path, "is the unusual name %q%s", text, suggest(near))
	case schema.Enum != nil && !slices.Contains(schema.Enum, text):
		d.report(unknownValue, path, "is %q, which no task has%s", text, meant(text, schema.Enum))
	}
}

func (d *dataChecker) report(code string, path ast.Ref, format string, args ...any) {
	if d.files == nil {
		d.files = dataFiles(d.roots)
	}
	at := &ast.Location{File: "data.json"} // the fallback if no file has the value, as with a bundle
	for _, f := range d.files {
		if found := f.locate(path); found != nil {
			at = found
			break
		}
	}
	d.findings = append(d.findings, warning(code, at, "%s %s", ast.DefaultRootRef.Concat(path), fmt.Sprintf(format, args...)))
}

// dataFile is a parsed data file. Its content is nested under the file's path in the data tree. Only JSON files have line numbers.
type dataFile struct {
	name    string
	content *ast.Term
}

// dataFiles parses the data files again, because OPA's loader doesn't keep line numbers. It skips files that it can't read.
func dataFiles(roots []string) []dataFile {
	files := []dataFile{}
	for _, root := range roots {
		_ = find(root, func(path string, info fs.FileInfo) error {
			if info.IsDir() || filepath.Ext(path) == ".rego" {
				return nil
			}
			content := parseData(path)
			if content == nil {
				return nil
			}
			if rel, err := filepath.Rel(root, path); err == nil {
				for dir := filepath.Dir(rel); dir != "."; dir = filepath.Dir(dir) {
					content = ast.ObjectTerm(ast.Item(ast.StringTerm(filepath.Base(dir)), content))
				}
			}
			files = append(files, dataFile{path, content})
			return nil
		})
	}
	return files
}

func parseData(path string) *ast.Term {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil
	}
	if filepath.Ext(path) == ".json" {
		if t, err := ast.ParseTerm(string(text)); err == nil {
			return t
		}
	}
	var decoded any
	if util.Unmarshal(text, &decoded) != nil {
		return nil
	}
	v, err := ast.InterfaceToValue(decoded)
	if err != nil {
		return nil
	}
	return ast.NewTerm(v)
}

// locate returns the file position of the value at the given path, or nil if the file has no such value.
func (f dataFile) locate(path ast.Ref) *ast.Location {
	t := f.content
	for _, step := range path {
		if t = t.Get(step); t == nil {
			return nil
		}
	}
	if t.Location == nil {
		return &ast.Location{File: f.name}
	}
	return &ast.Location{File: f.name, Row: t.Location.Row, Col: t.Location.Col}
}
