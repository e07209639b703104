package main

import (
	"go/ast"
	"go/types"
	"maps"
	"regexp"
	"slices"
	"strings"
)

type object = map[string]any

// schemas makes JSON schemas from Go types, with their comments as descriptions. It names types as PACKAGE.NAME.
type schemas struct {
	structs source
	// underlying has the definitions of the types that aren't structs.
	underlying map[string]string
	comments   map[string]string
	// omitted has the fields that the API never shows, as PACKAGE.TYPE.FIELD.
	omitted []string

	// components holds the schemas of the named types seen so far, keyed by NAME. origins maps each NAME to its PACKAGE.NAME.
	components object
	origins    map[string]string
}

func newSchemas(files []*ast.File, omitted []string) *schemas {
	s := &schemas{
		structs:    source{},
		underlying: map[string]string{},
		comments:   map[string]string{},
		omitted:    omitted,
		components: object{},
		origins:    map[string]string{},
	}
	for _, file := range files {
		s.structs.add(file)
		for _, decl := range file.Decls {
			if group, ok := decl.(*ast.GenDecl); ok {
				s.addTypes(file.Name.Name, group)
			}
		}
	}
	return s
}

func (s *schemas) addTypes(pkg string, group *ast.GenDecl) {
	for _, spec := range group.Specs {
		if t, ok := spec.(*ast.TypeSpec); ok {
			s.underlying[pkg+"."+t.Name.Name] = types.ExprString(t.Type)
			s.comments[pkg+"."+t.Name.Name] = group.Doc.Text()
		}
	}
}

// of returns the schema for goType. Unqualified type names are looked up in pkg.
func (s *schemas) of(pkg, goType string) object {
	goType = strings.TrimPrefix(goType, "*")
	switch goType {
	case "string":
		return object{"type": "string"}
	case "bool":
		return object{"type": "boolean"}
	case "float32", "float64":
		return object{"type": "number"}
	case "int", "int8", "int16", "int32", "int64", "uint", "uint8", "uint16", "uint32", "uint64", "time.Duration":
		return object{"type": "integer"}
	case "time.Time":
		return object{"type": "string", "format": "date-time"}
	case "[]byte":
		return object{"type": "string", "contentEncoding": "base64"}
	case "any", "json.RawMessage":
		return object{}
	}
	if element, ok := strings.CutPrefix(goType, "[]"); ok {
		return object{"type": "array", "items": s.of(pkg, element)}
	}
	if strings.HasPrefix(goType, "map[") {
		_, element, _ := strings.Cut(goType, "]")
		return object{"type": "object", "additionalProperties": s.of(pkg, element)}
	}
	if !strings.Contains(goType, ".") {
		goType = pkg + "." + goType
	}
	return object{"$ref": "#/components/schemas/" + s.component(goType)}
}

// component adds a named type's schema to s.components, and returns the schema's key.
func (s *schemas) component(goType string) string {
	pkg, name, _ := strings.Cut(goType, ".")
	name = strings.ToUpper(name[:1]) + name[1:]
	if origin, ok := s.origins[name]; ok {
		require(origin == goType, "%s and %s would have the same name in OpenAPI", origin, goType)
		return name
	}
	s.origins[name] = goType
	require(s.underlying[goType] != "", "found no type %s: add its schema to schemas.of", goType)
	var schema object
	if _, isStruct := s.structs[goType]; isStruct {
		schema = object{"type": "object", "properties": s.properties(goType)}
	} else {
		schema = s.of(pkg, s.underlying[goType])
	}
	// Use only the first sentence, which says what the type is. The rest of the comment is for Go programmers.
	summary, _, _ := strings.Cut(firstParagraph(s.comments[goType]), ". ")
	if summary != "" {
		schema["description"] = strings.ToUpper(summary[:1]) + strings.TrimSuffix(summary[1:], ".") + "."
	}
	s.components[name] = schema
	return name
}

// properties returns the schemas of a struct's JSON fields. Like encoding/json, it includes the fields of embedded structs.
func (s *schemas) properties(goType string) object {
	pkg, _, _ := strings.Cut(goType, ".")
	all, names := object{}, map[string]string{}
	var shown []field
	for _, f := range s.structs[goType] {
		name, _, _ := strings.Cut(f.tag.Get("json"), ",")
		switch {
		case f.name == "":
			require(name == "" && s.structs[f.base] != nil, "%s embeds %s, which must be a struct without a name in JSON", goType, f.base)
			maps.Copy(all, s.properties(f.base))
		case name != "-" && ast.IsExported(f.name) && !slices.Contains(s.omitted, goType+"."+f.name):
			require(name != "", "%s.%s has no name in JSON", goType, f.name)
			names[f.name] = name
			shown = append(shown, f)
		}
	}
	for _, f := range shown {
		schema := s.of(pkg, f.goType)
		if f.canBeNull() {
			schema = object{"anyOf": []object{schema, {"type": "null"}}}
		}
		if f.comment != "" {
			schema["description"] = withJSONNames(firstParagraph(f.comment), names)
		}
		all[names[f.name]] = schema
	}
	return all
}

// canBeNull reports whether encoding/json writes null for the field's zero value.
func (f field) canBeNull() bool {
	nilable := strings.HasPrefix(f.goType, "*") || strings.HasPrefix(f.goType, "[]") || strings.HasPrefix(f.goType, "map[")
	return nilable && !strings.Contains(f.tag.Get("json"), ",omit")
}

func firstParagraph(comment string) string {
	first, _, _ := strings.Cut(comment, "\n\n")
	return strings.Join(strings.Fields(first), " ")
}

// goField matches a possible field name. It includes any qualifier, so that Version.Secrets isn't taken for this struct's Secrets field.
var goField = regexp.MustCompile(`\b[A-Z]\w*(\.[A-Z]\w*)?`)

// withJSONNames replaces the first mention of each field with its JSON name. It leaves later mentions alone, because
// they're usually plain words, as in "CPUs is how many CPUs".
func withJSONNames(comment string, names map[string]string) string {
	seen := map[string]bool{}
	return goField.ReplaceAllStringFunc(comment, func(word string) string {
		if names[word] == "" || seen[word] {
			return word
		}
		seen[word] = true
		return code(names[word])
	})
}
