package main

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"path/filepath"
	"reflect"
	"regexp"
	"strconv"
	"strings"
)

// field is a field of a struct in the source. Its name is empty if it's embedded.
type field struct {
	name, goType, comment string
	tag                   reflect.StructTag
	// base is the type without pointers, slices and maps, as PACKAGE.NAME.
	base string
}

// source maps PACKAGE.NAME to a struct's fields. It comes from parsed code, because reflection can't see comments or other platforms.
type source map[string][]field

// readSource reads the structs in a folder and below.
func readSource(dir string) source {
	s := source{}
	for _, file := range parseFiles(dir) {
		s.add(file)
	}
	return s
}

// parseFiles parses the code in a folder and below, without its tests.
func parseFiles(dir string) (files []*ast.File) {
	check(filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		if strings.HasSuffix(path, ".go") && !strings.HasSuffix(path, "_test.go") {
			files = append(files, must(parser.ParseFile(token.NewFileSet(), path, nil, parser.ParseComments|parser.SkipObjectResolution)))
		}
		return err
	}))
	return files
}

// dirOf returns the folder of the package that declares a type.
func dirOf(t reflect.Type) string { return strings.TrimPrefix(t.PkgPath(), module+"/") }

func (s source) add(file *ast.File) {
	for node := range ast.Preorder(file) {
		if spec, ok := node.(*ast.TypeSpec); ok {
			if t, ok := spec.Type.(*ast.StructType); ok {
				s[file.Name.Name+"."+spec.Name.Name] = fieldsOf(file.Name.Name, t)
			}
		}
	}
}

var wrappers = regexp.MustCompile(`^(\*|\[\]|map\[string\])*`)

func fieldsOf(pkg string, t *ast.StructType) (all []field) {
	for _, f := range t.Fields.List {
		one := field{goType: types.ExprString(f.Type), comment: f.Doc.Text()}
		if one.base = wrappers.ReplaceAllString(one.goType, ""); !strings.Contains(one.base, ".") {
			one.base = pkg + "." + one.base
		}
		if f.Tag != nil {
			one.tag = reflect.StructTag(must(strconv.Unquote(f.Tag.Value)))
		}
		if len(f.Names) == 0 {
			all = append(all, one)
		}
		for _, name := range f.Names {
			one.name = name.Name
			all = append(all, one)
		}
	}
	return all
}

var camelCase = regexp.MustCompile(`\b[A-Z]\w*[A-Z][a-z]\w*`)

// description returns the first paragraph of the field's comment, without the leading "NAME is". It returns "" if the
// comment doesn't start with the field's name. The argument maps the struct's Go field names to the names that users see.
func (f field) description(names map[string]string) string {
	first, _, _ := strings.Cut(f.comment, "\n\n")
	words := strings.Fields(first)
	if len(words) < 3 || words[0] != f.name {
		return ""
	}
	if words = words[1:]; words[0] == "is" || words[0] == "are" {
		words = words[1:]
	}
	text := camelCase.ReplaceAllStringFunc(strings.Join(words, " "), func(word string) string {
		if name, ok := names[word]; ok {
			return code(name)
		}
		return word
	})
	return strings.ToUpper(text[:1]) + text[1:]
}

// blockName returns a block's header as the docs show it, such as `port "NAME" {}`.
func blockName(name, label string) string {
	if label != "" {
		name += " " + strconv.Quote(strings.ToUpper(label))
	}
	return name + " {}"
}

func (f field) blockKind() string {
	if strings.HasPrefix(f.goType, "[]") || strings.HasPrefix(f.goType, "map[") {
		return "blocks"
	}
	return "block"
}
