package marathon

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
)

// warning tells the client that a field was accepted, but has no effect or works differently than in Marathon.
type warning struct {
	// ID is the ID of the app, pod or group.
	ID      string `json:"id"`
	Path    string `json:"path"`
	Message string `json:"message"`
}

// These limit the warnings in a response's body and in its headers. The header limit is low because proxies allow only 4 KiB of headers.
const maxWarnings, maxWarningHeaders = 1000, 8

func (ch *change) warn(id string, warnings ...warning) {
	for _, w := range warnings[:min(len(warnings), maxWarnings-len(ch.warnings))] {
		ch.warnings = append(ch.warnings, warning{fmt.Sprintf("%.128s", id), fmt.Sprintf("%.200s", w.Path), fmt.Sprintf("%.200s", w.Message)})
	}
}

// withWarnings adds a change's warnings to the response body, and also sends them as headers. POST /v2/apps can use
// only the headers, because its response body is an app, and some clients fail if an app has an unknown field.
func (c *call) withWarnings(ch *change, answer object) object {
	for _, w := range ch.warnings[:min(len(ch.warnings), maxWarningHeaders)] {
		c.header.Add("Warning", fmt.Sprintf("299 - %+.300q", w.ID+": "+w.Path+": "+w.Message))
	}
	if len(ch.warnings) > 0 {
		answer["warnings"] = ch.warnings
	}
	return answer
}

// readKnown decodes the request's body, and returns a warning for each field that the target type doesn't have.
func (c *call) readKnown(into any) ([]warning, error) {
	var fields object
	if err := c.read(&fields); err != nil {
		return nil, err
	}
	warnings := dropUnknown(fields, reflect.TypeOf(into), "")
	return warnings, convert(fields, into)
}

// dropUnknown removes unknown fields from a decoded JSON value, as Marathon does, and returns warnings about them. A
// field is unknown if type t doesn't have it. The at argument is the value's JSON path.
func dropUnknown(value any, t reflect.Type, at string) []warning {
	var s sieve
	s.sift(value, t, []string{at})
	return s.warnings
}

type sieve struct{ warnings []warning }

func (s *sieve) sift(value any, t reflect.Type, at []string) {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if t.Kind() == reflect.Interface || reflect.PointerTo(t).Implements(reflect.TypeFor[json.Unmarshaler]()) {
		return
	}
	if list, ok := value.([]any); ok && t.Kind() == reflect.Slice {
		for n, item := range list {
			s.sift(item, t.Elem(), append(at, strconv.Itoa(n)))
		}
	}
	if fields, ok := value.(object); ok && (t.Kind() == reflect.Struct || t.Kind() == reflect.Map) {
		for _, name := range slices.Sorted(maps.Keys(fields)) {
			if inner := typeOfField(t, name); inner != nil {
				s.sift(fields[name], inner, append(at, name))
			} else if delete(fields, name); len(s.warnings) < maxWarnings {
				s.warnings = append(s.warnings, warning{Path: fmt.Sprintf("%.200s", strings.Join(append(at, name), "/")), Message: "the field is ignored"})
			}
		}
	}
}

// typeOfField returns the type of the named JSON field in t, which is a struct or a map. It returns nil if there is no such field.
func typeOfField(t reflect.Type, name string) reflect.Type {
	if t.Kind() == reflect.Map {
		return t.Elem()
	}
	for n := range t.NumField() {
		f := t.Field(n)
		tag, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		if f.Anonymous && tag == "" && f.Type.Kind() == reflect.Struct {
			if inner := typeOfField(f.Type, name); inner != nil {
				return inner
			}
		} else if f.IsExported() && tag != "-" && strings.EqualFold(cmp.Or(tag, f.Name), name) {
			return f.Type
		}
	}
	return nil
}

// refuseUnsupported returns an error if an app sets a Marathon field that Mezzo doesn't support and can't safely ignore.
func refuseUnsupported(fields object) error {
	for path := range strings.FieldsSeq("executor container/appc container/docker/credential") {
		var value any = fields
		for name := range strings.SplitSeq(path, "/") {
			inner, _ := value.(object)
			value = inner[name]
		}
		if !isEmpty(value) && value != "//cmd" { // "//cmd" is the default executor, so it's allowed
			return unsupported(path)
		}
	}
	return nil
}
