package config

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"math/big"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/zclconf/go-cty/cty"

	"github.com/mezzo-cluster/mezzo/internal/encoding/display"
	"github.com/mezzo-cluster/mezzo/sdk"
	pluginv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/plugin/v1"
)

// valueError is an error in a value. at is as close to the invalid part as possible.
type valueError struct {
	at  hcl.Range
	err error
}

// converter converts HCL values to the JSON that plugins receive, following a schema.
type converter struct{ wrong []valueError }

func (c *converter) fail(at hcl.Range, format string, args ...any) any {
	c.wrong = append(c.wrong, valueError{at, fmt.Errorf(format, args...)})
	return nil
}

// attribute converts a value and checks the attribute's constraints. expr is the value's expression, if it is known; at
// is the position for errors.
func (c *converter) attribute(a *pluginv1.Attribute, v cty.Value, expr hcl.Expression, at hcl.Range) any {
	before := len(c.wrong)
	out := c.value(a.GetType(), v, expr, at)
	if len(c.wrong) == before {
		if err := checkConstraints(a, out); err != nil {
			c.fail(at, "%w", err)
		}
	}
	return out
}

// CheckValue returns an error if a plugin's attribute can't have a value.
func CheckValue(a *pluginv1.Attribute, v cty.Value) error {
	c := &converter{}
	if c.attribute(a, v, nil, hcl.Range{}); len(c.wrong) > 0 {
		return c.wrong[0].err
	}
	return nil
}

func (c *converter) value(t *pluginv1.Type, v cty.Value, expr hcl.Expression, at hcl.Range) any {
	if v.IsNull() {
		return c.fail(at, "must not be null; remove it instead")
	}
	switch t.GetKind() {
	case pluginv1.Kind_KIND_LIST:
		return c.list(t, v, expr, at)
	case pluginv1.Kind_KIND_MAP:
		return c.mapping(t, v, expr, at)
	case pluginv1.Kind_KIND_OBJECT:
		return c.object(t, v, expr, at)
	}
	out, err := scalar(t, v)
	if err != nil {
		return c.fail(at, "%w", err)
	}
	return out
}

func scalar(t *pluginv1.Type, v cty.Value) (any, error) {
	isText, isNumber := v.Type() == cty.String, v.Type() == cty.Number
	switch kind := t.GetKind(); {
	case kind == pluginv1.Kind_KIND_STRING && isText:
		return v.AsString(), nil
	case kind == pluginv1.Kind_KIND_BOOL && v.Type() == cty.Bool:
		return v.True(), nil
	case kind == pluginv1.Kind_KIND_INT && isNumber:
		return wholeNumber(v.AsBigFloat())
	case kind == pluginv1.Kind_KIND_NUMBER && isNumber:
		return number(v.AsBigFloat())
	case kind == pluginv1.Kind_KIND_DURATION && isText:
		d, err := parseDuration(v.AsString())
		return strconv.FormatInt(int64(d), 10), err
	case kind == pluginv1.Kind_KIND_BYTES && isNumber:
		return wholeNumber(v.AsBigFloat())
	case kind == pluginv1.Kind_KIND_BYTES && isText:
		return parseBytes(v.AsString())
	case kind == pluginv1.Kind_KIND_ENUM && isText:
		if !slices.Contains(t.GetValues(), v.AsString()) {
			return nil, fmt.Errorf("%q is not one of %s%s", v.AsString(), Quoted(t.GetValues()), display.Suggest(v.AsString(), t.GetValues()))
		}
		return v.AsString(), nil
	}
	return nil, fmt.Errorf("must be %s, not %s", needed(t), v.Type().FriendlyName())
}

func needed(t *pluginv1.Type) string {
	switch t.GetKind() {
	case pluginv1.Kind_KIND_DURATION:
		return `a duration in quotes, such as "15s"`
	case pluginv1.Kind_KIND_BYTES:
		return `a size such as "64MiB"`
	case pluginv1.Kind_KIND_BOOL:
		return "true or false"
	case pluginv1.Kind_KIND_ENUM:
		return "one of " + Quoted(t.GetValues())
	default:
		return "a " + KindName(t)
	}
}

func wholeNumber(f *big.Float) (string, error) {
	n, exact := f.Int64()
	if !f.IsInt() || exact != big.Exact {
		return "", fmt.Errorf("must be a 64-bit whole number, not %s", figure(f))
	}
	return strconv.FormatInt(n, 10), nil
}

// figure formats a number, rounded. An exact 1e999999999 would take forever.
func figure(f *big.Float) string {
	n, _ := f.Float64()
	return strconv.FormatFloat(n, 'g', 17, 64)
}

func number(f *big.Float) (json.Number, error) {
	n, _ := f.Float64()
	if math.IsInf(n, 0) {
		return "", fmt.Errorf("the number %s is too large", figure(f))
	}
	return json.Number(strconv.FormatFloat(n, 'g', -1, 64)), nil
}

func parseBytes(text string) (string, error) {
	n, err := sdk.ParseBytes(text)
	return strconv.FormatInt(int64(n), 10), err
}

func (c *converter) list(t *pluginv1.Type, v cty.Value, expr hcl.Expression, at hcl.Range) any {
	if ty := v.Type(); !ty.IsTupleType() && !ty.IsListType() && !ty.IsSetType() {
		return c.fail(at, "must be a list, not %s", ty.FriendlyName())
	}
	var exprs []hcl.Expression
	if expr != nil {
		if found, diags := hcl.ExprList(expr); !diags.HasErrors() && len(found) == v.LengthInt() {
			exprs = found
		}
	}
	out := make([]any, 0, v.LengthInt())
	for i, element := range v.AsValueSlice() {
		inner, where := hcl.Expression(nil), at
		if exprs != nil {
			inner, where = exprs[i], exprs[i].Range()
		}
		out = append(out, c.value(t.GetElement(), element, inner, where))
	}
	return out
}

// members returns the entries of an object or map, sorted by name. exprs has the expressions that are written out.
func members(v cty.Value, expr hcl.Expression) (names []string, values map[string]cty.Value, exprs map[string]hcl.KeyValuePair) {
	exprs = map[string]hcl.KeyValuePair{}
	if expr != nil {
		pairs, _ := hcl.ExprMap(expr)
		for _, pair := range pairs {
			if key, diags := pair.Key.Value(nil); !diags.HasErrors() && key.Type() == cty.String && !key.IsNull() {
				exprs[key.AsString()] = pair
			}
		}
	}
	values = v.AsValueMap()
	return slices.Sorted(maps.Keys(values)), values, exprs
}

func isObject(v cty.Value) bool { return v.Type().IsObjectType() || v.Type().IsMapType() }

func (c *converter) mapping(t *pluginv1.Type, v cty.Value, expr hcl.Expression, at hcl.Range) any {
	if !isObject(v) {
		return c.fail(at, "must be a map, not %s", v.Type().FriendlyName())
	}
	names, values, exprs := members(v, expr)
	out := make(map[string]any, len(names))
	for _, name := range names {
		inner, where := hcl.Expression(nil), at
		if pair, ok := exprs[name]; ok {
			inner, where = pair.Value, pair.Value.Range()
		}
		out[name] = c.value(t.GetElement(), values[name], inner, where)
	}
	return out
}

func (c *converter) object(t *pluginv1.Type, v cty.Value, expr hcl.Expression, at hcl.Range) any {
	if !isObject(v) {
		return c.fail(at, "must be an object, not %s", v.Type().FriendlyName())
	}
	names, values, exprs := members(v, expr)
	known := make([]string, 0, len(t.GetAttributes()))
	for _, a := range t.GetAttributes() {
		known = append(known, a.GetName())
	}
	for _, name := range names {
		if !slices.Contains(known, name) {
			where := at
			if pair, ok := exprs[name]; ok {
				where = pair.Key.Range()
			}
			c.fail(where, "the object has no member %q%s", name, display.Suggest(name, known))
		}
	}
	out := map[string]any{}
	for _, a := range t.GetAttributes() {
		member, ok := values[a.GetName()]
		switch {
		case ok:
			inner, where := hcl.Expression(nil), at
			if pair, ok := exprs[a.GetName()]; ok {
				inner, where = pair.Value, pair.Value.Range()
			}
			out[a.GetName()] = c.attribute(a, member, inner, where)
		case a.GetRequired():
			c.fail(at, "the member %q is required", a.GetName())
		default:
			fillDefault(out, a)
		}
	}
	return out
}

// fillDefault adds the attribute's default, if it has one. CheckSchema has made sure that it is JSON.
func fillDefault(out map[string]any, a *pluginv1.Attribute) {
	if a.GetDefaultJson() != "" {
		out[a.GetName()] = json.RawMessage(a.GetDefaultJson())
	}
}

// checkConstraints checks a converted value against the attribute's minimum, maximum and pattern.
func checkConstraints(a *pluginv1.Attribute, value any) error {
	size, sized := magnitude(value, a.GetType())
	if least, ok := bound(a.GetMinJson()); ok && sized && size.Cmp(least) < 0 {
		return fmt.Errorf("must be at least %s", Shown(a.GetType(), a.GetMinJson()))
	}
	if most, ok := bound(a.GetMaxJson()); ok && sized && size.Cmp(most) > 0 {
		return fmt.Errorf("must be at most %s", Shown(a.GetType(), a.GetMaxJson()))
	}
	text, isText := value.(string)
	if a.GetPattern() == "" || !isText || a.GetType().GetKind() != pluginv1.Kind_KIND_STRING {
		return nil
	}
	pattern, err := regexp.Compile(`\A(?:` + a.GetPattern() + `)\z`)
	if err != nil {
		return fmt.Errorf("the plugin's pattern: %w", err)
	}
	if !pattern.MatchString(text) {
		return fmt.Errorf("must match %s", a.GetPattern())
	}
	return nil
}

// magnitude returns what the minimum and maximum apply to: the value of a number, or the length of a list or map.
func magnitude(value any, t *pluginv1.Type) (*big.Float, bool) {
	switch v := value.(type) {
	case json.Number:
		f, _, err := big.ParseFloat(string(v), 10, 200, big.ToNearestEven)
		return f, err == nil
	case string:
		if k := t.GetKind(); k == pluginv1.Kind_KIND_STRING || k == pluginv1.Kind_KIND_ENUM {
			return nil, false
		}
		f, _, err := big.ParseFloat(v, 10, 200, big.ToNearestEven)
		return f, err == nil
	case []any:
		return big.NewFloat(float64(len(v))), true
	case map[string]any:
		return big.NewFloat(float64(len(v))), true
	default:
		return nil, false
	}
}

func bound(text string) (*big.Float, bool) {
	if text == "" {
		return nil, false
	}
	f, _, err := big.ParseFloat(strings.Trim(text, `"`), 10, 200, big.ToNearestEven)
	return f, err == nil
}

func decodeJSON(text string, to any) error {
	d := json.NewDecoder(bytes.NewReader([]byte(text)))
	d.UseNumber()
	if err := d.Decode(to); err != nil {
		return err
	}
	if d.More() {
		return errors.New("more than one value")
	}
	return nil
}
