package opa

import (
	"slices"

	"github.com/open-policy-agent/opa/v1/ast"

	"github.com/mezzo-cluster/mezzo/plugins/authorizer-opa/policyschema"
)

// setType is the type of Rego's sets, which JSON lacks.
const setType = "set"

// value is what the linter knows about a term: its schema, or the constants that it may equal. The zero value means nothing is known.
type value struct {
	schema *policyschema.Schema
	// name is the value's name in messages, and hint suggests a field that the author may have meant.
	name, hint string
	constants  []*ast.Term
	// items describes the elements of a collection that a rule computes.
	items *value
}

func collection(typ string, items value) value {
	return value{schema: &policyschema.Schema{Type: typ}, name: "the collection", items: &items}
}

// merge returns a value that can be any of the given ones.
func merge(values ...value) (out value) {
	for _, v := range values {
		constants := slices.Concat(out.constants, v.constants)
		switch {
		case v.schema == nil && v.constants == nil:
			return value{}
		case out.schema == nil:
			out = v
		case out.items != nil && v.items != nil && out.schema.Type == v.schema.Type:
			out.items = new(merge(*out.items, *v.items))
		case v.schema != nil && v.schema != out.schema:
			return value{}
		}
		out.constants = constants
	}
	return out
}

// elements returns the items of a list or a set, or the values of an object.
func (v value) elements() (out value) {
	switch {
	case v.items != nil:
		return *v.items
	case v.schema != nil:
		return value{schema: v.schema.Elements(), name: v.name + "[_]"}
	}
	add := func(t *ast.Term) { out.constants = append(out.constants, t) }
	for _, c := range v.constants {
		switch x := c.Value.(type) {
		case *ast.Array:
			x.Foreach(add)
		case ast.Set:
			x.Foreach(add)
		case ast.Object:
			x.Foreach(func(_, t *ast.Term) { add(t) })
		default:
			return value{}
		}
	}
	return out
}

// keys returns what is known about a collection's keys or indexes.
func (v value) keys() value {
	types := v.types()
	switch {
	case len(types) != 1:
		return value{}
	case types[0] == setType:
		return v.elements()
	case types[0] == policyschema.Array:
		return value{schema: &policyschema.Schema{Type: policyschema.Number}, name: "the index of a list", hint: "; use `in` for its elements"}
	case v.schema != nil:
		return value{schema: v.schema.Keys, name: "a key of " + v.name}
	}
	var out value
	for _, c := range v.constants {
		if o, ok := c.Value.(ast.Object); ok {
			out.constants = append(out.constants, o.Keys()...)
		}
	}
	return out
}

// types returns the types that a value can have, with the schema's type first. The result is empty if the types aren't known.
func (v value) types() (all []string) {
	if v.schema != nil {
		all = append(all, v.schema.Type)
	}
	for _, c := range v.constants {
		name := ast.ValueName(c.Value)
		if _, ok := typeNames[name]; !ok {
			return nil
		}
		if !slices.Contains(all, name) {
			all = append(all, name)
		}
	}
	return all
}

// resolve returns what is known about a term, and checks the references in it.
func (s *scope) resolve(t *ast.Term) value {
	comprehension := func(typ string, b ast.Body, item *ast.Term) value {
		inner := s.inner()
		inner.body(b)
		return collection(typ, inner.resolve(item))
	}
	switch x := t.Value.(type) {
	case ast.Var:
		return s.vars[x]
	case ast.Ref:
		v, rest := s.root(x)
		for _, step := range rest {
			key := s.resolve(step)
			if s.bind(step, v.keys()) {
				v = s.elements(v)
			} else {
				v = s.lookUp(v, key)
			}
		}
		return v
	case *ast.ArrayComprehension:
		return comprehension(policyschema.Array, x.Body, x.Term)
	case *ast.SetComprehension:
		return comprehension(setType, x.Body, x.Term)
	case *ast.ObjectComprehension:
		return comprehension(policyschema.Object, x.Body, x.Value)
	}
	v := value{constants: []*ast.Term{t}}
	for _, inside := range v.elements().constants {
		s.resolve(inside)
	}
	return v
}

// root returns the input, variable, rule or data that a reference starts with, and the rest of the reference.
func (s *scope) root(ref ast.Ref) (value, ast.Ref) {
	switch {
	case ref.HasPrefix(objectRef) && s.object != nil:
		return value{schema: s.object, name: "input.object"}, ref[2:]
	case ref.HasPrefix(ast.InputRootRef):
		return value{schema: s.input, name: "input"}, ref[1:]
	case !ref.HasPrefix(ast.DefaultRootRef):
		return s.resolve(ref[0]), ref[1:]
	}
	for n := 2; n <= len(ref.GroundPrefix()); n++ {
		if rules := s.compiler.GetRulesExact(ref[:n]); len(rules) > 0 {
			v := s.function(rules, nil)
			if v.items != nil {
				v.name = fieldName(ref[n-1 : n])
			}
			return v, ref[n:]
		}
	}
	if s.shipped {
		return value{schema: s.data, name: "data"}, ref[1:]
	}
	return value{}, ref[1:]
}

// elements is like value.elements, but reports a finding if v isn't a collection.
func (s *scope) elements(v value) value {
	if v.schema != nil && !slices.Contains([]string{policyschema.Array, policyschema.Object, setType}, v.schema.Type) {
		s.report(wrongType, nil, "%s is %s, so it has no elements or fields%s", v.name, typeNames[v.schema.Type], v.hint)
	}
	return v.elements()
}

// lookUp returns v[key].
func (s *scope) lookUp(v, key value) value {
	var fields []value
	for _, c := range key.constants {
		name, isText := c.Value.(ast.String)
		if isText && (v.schema == nil || v.schema.Additional == nil) {
			s.read[string(name)] = true
		}
		if isText && v.schema != nil && v.schema.Properties != nil && key.schema == nil {
			fields = append(fields, s.field(v, string(name), c))
		}
	}
	switch {
	case fields != nil:
		return merge(fields...)
	case v.schema == nil && len(v.constants) == 1 && key.schema == nil && len(key.constants) == 1:
		if t := v.constants[0].Get(key.constants[0]); t != nil {
			return value{constants: []*ast.Term{t}}
		}
		return value{}
	case v.schema != nil && v.schema.Type == policyschema.Array && slices.Equal(key.types(), []string{policyschema.String}):
		s.report(wrongType, nil, "%s is a list, so it has no fields; use `in` to look for an element%s", v.name, v.hint)
		return value{}
	}
	s.compare(v.keys(), key, true)
	if v.schema == nil && (len(v.constants) != 1 || v.elements().types() == nil) {
		return value{}
	}
	return s.elements(v)
}

// related maps fields to similar fields of a different type, which are easy to confuse.
var related = map[string]string{
	"image": "images", "images": "image", "resources": "amounts", "amounts": "resources", "limits": "limit_amounts", "limit_amounts": "limits",
}

// field returns the named field of an object whose schema lists its fields. Findings are reported at the position of t.
func (s *scope) field(v value, name string, t *ast.Term) value {
	if schema := v.schema.Properties[name]; schema != nil {
		out := value{schema: schema, name: v.name + "." + name}
		if other := related[name]; v.schema.Properties[other] != nil {
			out.hint = suggest(other)
		}
		return out
	}
	if v.schema.Additional == nil {
		if near := nearMiss(name, v.schema.Names()); near != "" && !s.present[name] {
			s.report("unknown_field", t, "%s has no key %q%s", v.name, name, suggest(near))
		}
		return value{}
	}
	when, hint := "", meant(name, v.schema.Names())
	if v.schema == s.object && s.input.Properties["object"].Properties[name] != nil {
		when = " with this action"
	}
	var nested []string
	for _, owner := range []string{"executor", "framework"} { // suggest the executor's field first
		if o := v.schema.Properties[owner]; o != nil && o.Properties[name] != nil {
			nested = append(nested, owner+"."+name)
		}
	}
	if len(nested) > 0 {
		hint = suggest(nested...)
	}
	s.report("unknown_field", t, "%s never has a field %q%s%s", v.name, name, when, hint)
	return value{}
}
