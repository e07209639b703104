package clusterfile

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/convert"

	"github.com/mezzo-cluster/mezzo/internal/encoding/hclfile"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// MergesByName reports whether the layers' values for a setting are merged, instead of replacing each other.
func MergesByName(path string) bool { return path == "agent.attributes" || path == "agent.resources" }

// Merged is the expression for an agent's attributes or resources in all layers. Its value is a string, as from [Join].
type Merged struct {
	hclsyntax.Expression
	parts []hclsyntax.Attribute
}

// Entry is one attribute or resource.
type Entry struct {
	// Key is the name, which a role can follow, as in cpus(web). Value is empty in an entry that removes the name.
	Key, Value string
	// From is where a layer sets the entry.
	From *hclsyntax.Attribute
	// isJSON is set if Value is a whole resource in Mesos's JSON.
	isJSON bool
}

func (e Entry) name() string {
	name, _, _ := strings.Cut(e.Key, "(")
	return name
}

func (s *Stack) mergeByName() {
	parts := map[string][]hclsyntax.Attribute{}
	s.walk(func(_ Layer, path string, _ *hclsyntax.Body, a *hclsyntax.Attribute) {
		if IsNull(a) {
			delete(parts, path)
		} else if MergesByName(path) {
			parts[path] = append(parts[path], *a)
			a.Expr = &Merged{a.Expr, parts[path]}
		}
	})
}

// Entries returns the entries that no later layer replaces or removes.
func (m *Merged) Entries(eval *hcl.EvalContext) (all []Entry, _ hcl.Diagnostics) {
	for _, part := range m.parts {
		value, problems := part.Expr.Value(eval)
		if problems.HasErrors() {
			return nil, problems
		}
		entries, err := Split(value)
		if err != nil {
			return nil, mistake(part.Expr.Range(), "Invalid value for "+part.Name, "%v.", err)
		}
		all = slices.DeleteFunc(all, func(earlier Entry) bool {
			return slices.ContainsFunc(entries, func(e Entry) bool { return e.name() == earlier.name() })
		})
		for _, e := range entries {
			if e.From = &part; e.Value != "" {
				all = append(all, e)
			}
		}
	}
	return all, nil
}

// Value implements hcl.Expression.
func (m *Merged) Value(eval *hcl.EvalContext) (cty.Value, hcl.Diagnostics) {
	entries, problems := m.Entries(eval)
	text, err := Join(entries)
	if err != nil {
		problems = mistake(m.Range(), "Invalid resources", "%v.", err)
	}
	return cty.StringVal(text), problems
}

// Trace returns what the layers' expressions use, for [hclfile.Scope.Trace].
func (m *Merged) Trace(own *hclfile.Scope) (uses []hclfile.Use) {
	for _, part := range m.parts {
		uses = append(uses, own.Trace(part.Expr)...)
	}
	return uses
}

// Join returns entries in Mesos's text format, or as a JSON list if one of them is JSON.
func Join(entries []Entry) (string, error) {
	hasJSON := slices.ContainsFunc(entries, func(e Entry) bool { return e.isJSON })
	var texts []string
	for _, e := range entries {
		switch {
		case e.Value == "":
		case e.isJSON:
			texts = append(texts, e.Value)
		case hasJSON:
			parsed, err := resource.Parse(e.Key+":"+e.Value, "")
			if err != nil {
				return "", err
			}
			if list, _ := json.Marshal(parsed); len(list) > len("[]") { // can't fail: resources are plain data
				texts = append(texts, string(list[1:len(list)-1]))
			}
		default:
			texts = append(texts, e.Key+":"+e.Value)
		}
	}
	if hasJSON {
		return "[" + strings.Join(texts, ",") + "]", nil
	}
	return strings.Join(texts, ";"), nil
}

// Split returns the entries of a map, or of a string in Mesos's text format or JSON. It leaves out values that are unknown.
func Split(v cty.Value) (entries []Entry, _ error) {
	if v.Type() == cty.String && !v.IsNull() {
		return splitText(v.AsString())
	}
	v, err := convert.Convert(v, cty.Map(cty.String))
	if err != nil || v.IsNull() {
		return nil, errors.New(`write a map such as { name = "value" }, or text such as "name:value;other:2"`)
	}
	values := v.AsValueMap()
	for _, key := range slices.Sorted(maps.Keys(values)) {
		switch value := values[key]; {
		case !value.IsKnown():
		case value.IsNull():
			entries = append(entries, Entry{Key: key})
		case key == "" || strings.ContainsAny(key, ":;") || value.AsString() == "" || strings.Contains(value.AsString(), ";"):
			return nil, fmt.Errorf(`%q is empty or contains ";" or ":"`, key)
		default:
			entries = append(entries, Entry{Key: key, Value: value.AsString()})
		}
	}
	return entries, nil
}

func splitText(text string) (entries []Entry, _ error) {
	if strings.HasPrefix(strings.TrimSpace(text), "[") {
		return splitJSON(text)
	}
	for part := range strings.SplitSeq(text, ";") {
		key, value, _ := strings.Cut(part, ":")
		switch e := (Entry{Key: strings.TrimSpace(key), Value: strings.TrimSpace(value)}); {
		case strings.TrimSpace(part) == "":
		case e.Key == "" || e.Value == "":
			return nil, fmt.Errorf("%q isn't name:value", part)
		default:
			entries = append(entries, e)
		}
	}
	return entries, nil
}

func splitJSON(text string) (entries []Entry, _ error) {
	var list []json.RawMessage
	err := json.Unmarshal([]byte(text), &list)
	for _, object := range list {
		var named struct {
			Name string `json:"name"`
		}
		err = errors.Join(err, json.Unmarshal(object, &named))
		entries = append(entries, Entry{Key: named.Name, Value: string(object), isJSON: true})
	}
	return entries, err
}
