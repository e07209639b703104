package opa

import (
	"cmp"
	"slices"
	"strings"

	"github.com/open-policy-agent/opa/v1/ast"
	"github.com/open-policy-agent/opa/v1/types"

	"github.com/mezzo-cluster/mezzo/plugins/authorizer-opa/policyschema"
)

const (
	wrongType    = "wrong_type"
	unknownValue = "unknown_value"
)

var typeNames = map[string]string{
	policyschema.String: "a string", policyschema.Number: "a number", policyschema.Boolean: "a boolean",
	policyschema.Array: "a list", policyschema.Object: "an object", setType: "a set", "null": "null",
}

// builtin checks a call to one of OPA's built-in functions, and returns what is known about the result.
func (s *scope) builtin(b *ast.Builtin, args []value) value {
	for i, arg := range args {
		if want := b.Decl.FuncArgs().Arg(i); arg.schema != nil && want != nil && !accepts(want, arg.schema.Type) {
			s.report(wrongType, nil, "%s is %s, but %s needs %s there, so it always fails%s",
				arg.name, typeNames[arg.schema.Type], cmp.Or(b.Infix, b.Name), types.Sprint(want), arg.advice())
			return value{}
		}
	}
	switch b.Name {
	case ast.Equality.Name, ast.Equal.Name:
		s.compare(args[0], args[1], true)
	case ast.NotEqual.Name:
		if !args[0].isBlank() && !args[1].isBlank() { // don't check != null or != "", which test whether a field is set
			s.compare(args[0], args[1], true)
		}
	case ast.LessThan.Name, ast.LessThanEq.Name, ast.GreaterThan.Name, ast.GreaterThanEq.Name:
		s.compare(args[0], args[1], false)
	case ast.Member.Name:
		s.compare(args[0], s.elements(args[1]), true)
	case ast.And.Name, ast.Minus.Name:
		s.compare(args[0].elements(), args[1].elements(), true)
	case ast.StartsWith.Name:
		s.part(args[0], args[1], strings.HasPrefix)
	case ast.EndsWith.Name:
		s.part(args[0], args[1], strings.HasSuffix)
	case ast.Contains.Name:
		s.part(args[0], args[1], strings.Contains)
	case ast.ObjectGet.Name:
		return merge(s.get(args[0], args[1]), args[2])
	}
	switch result := b.Decl.Result().(type) {
	case types.String, types.Number, types.Boolean:
		return value{schema: &policyschema.Schema{Type: result.String()}, name: "the result of " + cmp.Or(b.Infix, b.Name)}
	}
	return value{}
}

func accepts(parameter types.Type, typ string) bool {
	switch p := parameter.(type) {
	case types.Any:
		return len(p) == 0 || slices.ContainsFunc(p, func(t types.Type) bool { return accepts(t, typ) })
	case *types.Array:
		return typ == policyschema.Array
	case *types.Set:
		return typ == setType
	case *types.Object:
		return typ == policyschema.Object
	case types.String, types.Number, types.Boolean, types.Null:
		return typ == p.String()
	}
	return true
}

// get checks a call to object.get, ignoring the call's default argument. The key can be a path.
func (s *scope) get(v, key value) value {
	if key.schema != nil || len(key.constants) != 1 || !slices.Equal(key.types(), []string{policyschema.Array}) {
		return s.lookUp(v, key)
	}
	for _, step := range key.elements().constants {
		v = s.lookUp(v, s.resolve(step))
	}
	return v
}

func (v value) isBlank() bool {
	return v.schema == nil && len(v.constants) == 1 && (v.constants[0].Equal(ast.NullTerm()) || v.constants[0].Equal(ast.StringTerm("")))
}

func (v value) advice() string {
	if v.schema.Type == policyschema.Array {
		return "; use `in` or `some … in` for its elements" + v.hint
	}
	return v.hint
}

// compare checks a comparison. In an equality test, it also reports string constants that the other side can never equal.
func (s *scope) compare(a, b value, equality bool) {
	if a.schema == nil {
		a, b = b, a
	}
	ours, theirs := a.types(), b.types()
	switch {
	case a.schema == nil:
	case ours != nil && theirs != nil && !slices.ContainsFunc(theirs, func(t string) bool { return slices.Contains(ours, t) }):
		s.report(wrongType, nil, "%s is %s, so comparing it with %s always has the same result%s", a.name, typeNames[ours[0]], typeNames[theirs[0]], a.advice())
	case !equality:
	case a.schema.Type == policyschema.Array || a.schema.Type == setType:
		s.compare(a.elements(), b.elements(), true)
	case a.schema.Type == policyschema.String && b.schema == nil:
		for _, c := range b.constants {
			if text, ok := c.Value.(ast.String); ok && !slices.ContainsFunc(a.constants, c.Equal) {
				s.constant(a, string(text), c)
			}
		}
	}
}

// constant warns if v is compared with a string that v can never equal, or that looks misspelled.
func (s *scope) constant(v value, text string, t *ast.Term) {
	enum := v.schema.Enum
	switch near := nearMiss(text, v.schema.Examples); {
	case near != "":
		s.report(unknownValue, t, "%s is compared with the unusual name %q%s", v.name, text, suggest(near))
	case enum == nil || slices.Contains(enum, text):
	case v.name == "input.action" || v.name == "input.kind":
		what := strings.TrimPrefix(v.name, "input.")
		s.report("unknown_"+what, t, "there is no %s %q%s", what, text, meant(text, enum))
	default:
		s.report(unknownValue, t, "%s is never %q%s", v.name, text, meant(text, enum))
	}
}

// part checks a call to startswith, endswith or contains. It warns if none of v's possible values can match.
func (s *scope) part(v, part value, has func(s, part string) bool) {
	if v.schema == nil || v.schema.Enum == nil || v.constants != nil || part.schema != nil {
		return
	}
	for _, c := range part.constants {
		if text, ok := c.Value.(ast.String); ok && !slices.ContainsFunc(v.schema.Enum, func(x string) bool { return has(x, string(text)) }) {
			s.report(unknownValue, c, "no value of %s matches %s", v.name, text)
		}
	}
}
