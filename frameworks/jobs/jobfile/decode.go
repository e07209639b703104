package jobfile

import (
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/gohcl"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	ctyjson "github.com/zclconf/go-cty/cty/json"

	"github.com/mezzo-cluster/mezzo/internal/encoding/display"
)

// Problem is what is wrong with a setting that Decode was given.
type Problem struct {
	// Key has the names that lead to the setting. An empty one stands for an item of a list.
	Key  []string
	Text string
}

// Decode reads blocks of a job file that are written in another format, such as YAML, into a pointer to a struct with HCL's tags. A block
// is a map, repeated blocks are a list, and no block can have a label. Fields that settings doesn't name keep their values.
func Decode(settings, into any) []Problem {
	var d decoder
	body := d.body(nil, settings, reflect.TypeOf(into))
	if len(d.problems) > 0 {
		return d.problems
	}
	for _, problem := range gohcl.DecodeBody(body, nil, into) {
		d.problems = append(d.problems, Problem{strings.Split(problem.Subject.Filename, " "), strings.TrimSuffix(problem.Detail, ".")})
	}
	return d.problems
}

// decoder builds what HCL's parser would return. Each node has its key in place of a file's name, so that HCL's errors have the key, too.
type decoder struct{ problems []Problem }

func rangeOf(key []string) hcl.Range { return hcl.Range{Filename: strings.Join(key, " ")} }

// body returns the body for a struct, or for a pointer to one or a list of them.
func (d *decoder) body(key []string, value any, t reflect.Type) *hclsyntax.Body {
	body := &hclsyntax.Body{Attributes: hclsyntax.Attributes{}, SrcRange: rangeOf(key)}
	fields := map[string]reflect.StructField{}
	for field := range t.Elem().Fields() {
		fields[formOf(field).name] = field
	}
	delete(fields, "")
	known := slices.Sorted(maps.Keys(fields))
	settings, isMap := value.(map[string]any)
	if !isMap {
		d.problems = append(d.problems, Problem{key, "it must be a map; its keys can be " + strings.Join(known, ", ")})
	}
	for _, name := range slices.Sorted(maps.Keys(settings)) {
		inner := slices.Concat(key, []string{name})
		switch field, found := fields[name]; {
		case !found:
			d.problems = append(d.problems, Problem{inner, "there is no such key" + advice(name, known)})
		case formOf(field).kind == blockForm:
			body.Blocks = append(body.Blocks, d.blocks(inner, settings[name], field.Type)...)
		default:
			body.Attributes[name] = &hclsyntax.Attribute{Name: name, Expr: d.literal(inner, settings[name])}
		}
	}
	return body
}

func advice(wrong string, known []string) string {
	if suggestion := display.Suggest(wrong, known); suggestion != "" {
		return suggestion
	}
	return "; use one of " + strings.Join(known, ", ")
}

func (d *decoder) blocks(key []string, value any, t reflect.Type) (all hclsyntax.Blocks) {
	name := key[len(key)-1]
	items, isList := value.([]any)
	if !isList || t.Kind() != reflect.Slice {
		return hclsyntax.Blocks{{Type: name, Body: d.body(key, value, t)}}
	}
	for _, item := range items {
		all = append(all, &hclsyntax.Block{Type: name, Body: d.body(slices.Concat(key, []string{""}), item, t)})
	}
	return all
}

func (d *decoder) literal(key []string, value any) hclsyntax.Expression {
	var converted ctyjson.SimpleJSONValue
	text, err := json.Marshal(value)
	if err == nil {
		err = converted.UnmarshalJSON(text)
	}
	if err != nil {
		d.problems = append(d.problems, Problem{key, fmt.Sprintf("%v isn't a valid value", value)})
	}
	return &hclsyntax.LiteralValueExpr{Val: converted.Value, SrcRange: rangeOf(key)}
}
