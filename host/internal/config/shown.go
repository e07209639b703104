package config

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/encoding/hclfile"
	pluginv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/plugin/v1"
)

// Shown converts a value of a plugin's setting from JSON to HCL.
func Shown(t *pluginv1.Type, text string) string {
	var value any
	if err := decodeJSON(text, &value); err != nil {
		return text
	}
	return shownValue(t, value)
}

func shownValue(t *pluginv1.Type, value any) string {
	switch v := value.(type) {
	case string:
		return shownText(t, v)
	case []any:
		parts := make([]string, len(v))
		for i, element := range v {
			parts[i] = shownValue(t.GetElement(), element)
		}
		return "[" + strings.Join(parts, ", ") + "]"
	case map[string]any:
		return shownObject(t, v)
	default:
		return fmt.Sprint(v)
	}
}

func shownText(t *pluginv1.Type, v string) string {
	n, err := json.Number(v).Int64()
	switch kind := t.GetKind(); {
	case err == nil && kind == pluginv1.Kind_KIND_DURATION:
		return strconv.Quote(time.Duration(n).String())
	case err == nil && kind == pluginv1.Kind_KIND_BYTES:
		return shownBytes(n)
	case err == nil && kind == pluginv1.Kind_KIND_INT:
		return v
	default:
		return hclfile.Quote(v)
	}
}

func shownBytes(n int64) string {
	unit := 0
	for n != 0 && n%1024 == 0 && unit < 4 {
		n, unit = n/1024, unit+1
	}
	if unit == 0 {
		return strconv.FormatInt(n, 10)
	}
	return fmt.Sprintf("%q", strconv.FormatInt(n, 10)+[]string{"", "KiB", "MiB", "GiB", "TiB"}[unit])
}

func shownObject(t *pluginv1.Type, object map[string]any) string {
	types := map[string]*pluginv1.Type{}
	for _, a := range t.GetAttributes() {
		types[a.GetName()] = a.GetType()
	}
	names := slices.Sorted(maps.Keys(object))
	parts := make([]string, 0, len(names))
	for _, name := range names {
		inner := t.GetElement()
		if inner == nil {
			inner = types[name]
		}
		key := name
		if !validSchemaName(name) {
			key = strconv.Quote(name)
		}
		parts = append(parts, key+" = "+shownValue(inner, object[name]))
	}
	if len(parts) == 0 {
		return "{}"
	}
	return "{ " + strings.Join(parts, ", ") + " }"
}
