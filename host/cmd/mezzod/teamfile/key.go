package teamfile

import (
	"fmt"
	"iter"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/mezzo-cluster/mezzo/internal/cluster/team"
	"github.com/mezzo-cluster/mezzo/internal/encoding/hclfile"
)

// keys yields a team's settable fields with their keys. The HCL file and the cluster's JSON teams document use the same keys.
func keys(t *team.Team) iter.Seq2[string, reflect.Value] {
	return func(yield func(string, reflect.Value) bool) {
		for field, value := range reflect.ValueOf(t).Elem().Fields() {
			key, _, _ := strings.Cut(field.Tag.Get("json"), ",")
			if !yield(key, value) {
				return
			}
		}
	}
}

func literals(t team.Team) map[string]string {
	all := map[string]string{}
	for key, value := range keys(&t) {
		all[key] = literal(value.Interface())
	}
	return all
}

// literal formats a value as an HCL expression. It returns "" if the value is unset.
func literal(value any) string {
	switch v := value.(type) {
	case string:
		if v != "" {
			return hclfile.Quote(v)
		}
	case bool:
		return strconv.FormatBool(v)
	case *bool:
		if v != nil {
			return strconv.FormatBool(*v)
		}
	case *int:
		if v != nil {
			return strconv.Itoa(*v)
		}
	case map[string]float64:
		return Amounts(v).String()
	case []string:
		if v != nil {
			return list(v)
		}
	case map[string][]string:
		if len(v) > 0 {
			return lists(v)
		}
	default:
		panic(fmt.Sprintf("a team has a key of the type %T", value))
	}
	return ""
}

func list(items []string) string {
	quoted := make([]string, len(items))
	for n, item := range items {
		quoted[n] = hclfile.Quote(item)
	}
	return "[" + strings.Join(quoted, ", ") + "]"
}

func lists(byKey map[string][]string) string {
	var entries []string
	for _, key := range slices.Sorted(maps.Keys(byKey)) {
		entries = append(entries, hclfile.Quote(key)+" = "+list(byKey[key]))
	}
	return "{ " + strings.Join(entries, ", ") + " }"
}
