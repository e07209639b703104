package hclfile

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/ext/typeexpr"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/convert"

	"github.com/mezzo-cluster/mezzo/internal/encoding/display"
)

type variable struct {
	at          hcl.Range
	description string
	sensitive   bool
	// kind is the declared type, or else the default's type. It's cty.DynamicPseudoType if any value will do.
	kind  cty.Type
	value cty.Value // null if the variable has no value
	// from describes the value's source, for messages.
	from string
}

var variableSchema = &hcl.BodySchema{Attributes: []hcl.AttributeSchema{{Name: "description"}, {Name: "type"}, {Name: "default"}, {Name: "sensitive"}}}

func (s *Scope) declare(block *hcl.Block) {
	content, diags := block.Body.Content(variableSchema)
	s.diags = append(s.diags, diags...)
	v := &variable{at: block.DefRange, kind: cty.DynamicPseudoType, value: cty.NullVal(cty.DynamicPseudoType)}
	s.variables[block.Labels[0]] = v
	if text := s.constant(content.Attributes["description"], cty.String); !text.IsNull() {
		v.description = text.AsString()
	}
	v.sensitive = s.constant(content.Attributes["sensitive"], cty.Bool).RawEquals(cty.True)
	declared := content.Attributes["type"]
	if declared != nil {
		v.kind, diags = typeexpr.TypeConstraint(declared.Expr)
		s.diags = append(s.diags, diags...)
	}
	given := content.Attributes["default"]
	if v.value = s.constant(given, v.kind); v.value.IsNull() {
		return
	}
	v.from = "default at " + position(given.Range)
	switch simple := v.value.Type().IsPrimitiveType(); {
	case declared != nil || !simple:
	case s.options.Strings:
		v.kind = cty.String
	default:
		v.kind = v.value.Type()
	}
}

// constant evaluates an attribute that may use functions, but not variables. It returns null if the attribute is nil or invalid.
func (s *Scope) constant(a *hcl.Attribute, kind cty.Type) cty.Value {
	if a == nil {
		return cty.NullVal(kind)
	}
	value, diags := a.Expr.Value(&hcl.EvalContext{Functions: s.options.Functions})
	if s.diags = append(s.diags, diags...); diags.HasErrors() {
		return cty.NullVal(kind)
	}
	value, err := convert.Convert(value, kind)
	if err != nil {
		s.fail(a.Expr.Range().Ptr(), "Invalid value for "+a.Name, "%v.", err)
		return cty.NullVal(kind)
	}
	return value
}

func (s *Scope) assign(in Inputs) {
	for name, v := range s.variables {
		for _, key := range []string{envPrefix + strings.ToUpper(name), envPrefix + name} {
			if text, ok := os.LookupEnv(key); ok && in.Environment {
				v.setText(text, "env "+key)
			}
		}
	}
	for _, file := range in.Files {
		s.assignFile(file)
	}
	for _, name := range slices.Sorted(maps.Keys(in.Values)) {
		if v := s.variables[name]; v != nil {
			v.setText(in.Values[name], s.options.Flag)
		} else {
			s.fail(nil, "Unknown variable in "+s.options.Flag, "%s", unknown("variable", name, s.variables))
		}
	}
}

// setText sets the value from a flag or the environment. Lists and maps are parsed as HCL. If parsing fails, the value
// stays a string, and bind rejects it later.
func (v *variable) setText(text, from string) {
	isAny := v.kind == cty.DynamicPseudoType
	plain := v.kind.IsPrimitiveType() || isAny && (v.value.IsNull() || v.value.Type().IsPrimitiveType())
	v.value, v.from = cty.StringVal(text), from
	if plain {
		return
	}
	if expr, diags := hclsyntax.ParseExpression([]byte(text), from, hcl.InitialPos); !diags.HasErrors() {
		if value, diags := expr.Value(nil); !diags.HasErrors() {
			v.value = value
		}
	}
}

// assignFile sets variables from a file. An unknown name is only a warning, so that several configurations can share a file.
func (s *Scope) assignFile(file string) {
	source, err := os.ReadFile(file)
	if err != nil {
		s.fail(nil, "Can't read variables", "%v.", err)
		return
	}
	body, diags := Parse(file, source)
	if diags.HasErrors() {
		s.diags = append(s.diags, diags...)
		return
	}
	attributes, diags := body.JustAttributes()
	s.diags = append(s.diags, diags...)
	for _, name := range slices.Sorted(maps.Keys(attributes)) {
		if a, v := attributes[name], s.variables[name]; v != nil {
			v.value, v.from = s.constant(a, cty.DynamicPseudoType), position(a.Range)
		} else {
			s.Warnings = append(s.Warnings, position(a.Range)+": "+unknown("variable", name, s.variables))
		}
	}
}

// bind returns the value of a variable, converted to its type.
func (s *Scope) bind(name string) cty.Value {
	v := s.variables[name]
	if v.value.IsNull() {
		s.fail(&v.at, "Missing value", "%s", strings.TrimSpace(fmt.Sprintf("Pass %s %s=VALUE, or give the variable a default. %s", s.options.Flag, name, v.description)))
		return cty.DynamicVal
	}
	if v.sensitive {
		private(v.value)
	}
	value, err := convert.Convert(v.value, v.kind)
	if err == nil {
		err = s.options.Check(value)
	}
	if err != nil {
		if !v.kind.IsPrimitiveType() && v.value.Type() == cty.String {
			err = fmt.Errorf(`%w; write a list as ["a", "b"], and a map as { a = "b" }`, err)
		}
		s.fail(&v.at, "Invalid value for var."+name, "%v (from %s).", err, v.from)
		return cty.DynamicVal
	}
	return value
}

func unknown[V any](what, name string, known map[string]V) string {
	text := fmt.Sprintf("There is no %s %q", what, name)
	if suggestion := display.Suggest(name, slices.Sorted(maps.Keys(known))); suggestion != "" {
		return text + suggestion
	}
	return text + "."
}

func position(at hcl.Range) string { return fmt.Sprintf("%s:%d", at.Filename, at.Start.Line) }
