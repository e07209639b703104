package recorded

import (
	"bytes"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"
)

// Format tests that a type can still decode the JSON that earlier commits stored. In recording mode, it saves the value with every
// field filled in. Otherwise, it decodes each recording and checks that no field is lost. It decodes with the read function, or with
// json.Unmarshal if read is nil. The unused argument lists the fields that may be lost, in the form ".Outer.Inner".
func Format[T any](t *testing.T, name string, value T, read func([]byte) (T, error), unused ...string) {
	t.Helper()
	Value(t, name, Filled(value), read, unused...)
}

// Value is like Format, but records the value as it is. Use it for types whose fields don't accept arbitrary values.
func Value[T any](t *testing.T, name string, value T, read func([]byte) (T, error), unused ...string) {
	t.Helper()
	if Recording() {
		SaveJSON(t, name, value)
		return
	}
	if read == nil {
		read = func(text []byte) (v T, err error) {
			err = json.Unmarshal(text, &v)
			return v, err
		}
	}
	Each(t, name+".json", func(t *testing.T, d Data) {
		got, err := read(d.JSON(t))
		Must(t, err)
		Contains(t, got, d.JSON(t), unused...)
	})
}

// Contains fails the test unless the value's JSON includes everything in the document. Extra fields and the listed paths are ignored.
func Contains(t *testing.T, value any, document []byte, except ...string) {
	t.Helper()
	text, err := json.Marshal(value)
	Must(t, err)
	for _, difference := range lost("", decode(t, text), decode(t, document)) {
		if path, _, _ := strings.Cut(difference, " "); !slices.Contains(except, path) {
			t.Error(difference)
		}
	}
}

func decode(t *testing.T, text []byte) (v any) {
	t.Helper()
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	Must(t, d.Decode(&v))
	return v
}

// lost compares two decoded JSON values, and describes each part of want that is missing or different in got.
func lost(path string, got, want any) (all []string) {
	switch w := want.(type) {
	case nil:
		return nil
	case map[string]any:
		g, _ := got.(map[string]any)
		for name := range w {
			all = append(all, lost(path+"."+name, g[name], w[name])...)
		}
		slices.Sort(all)
		return all
	case []any:
		if g, _ := got.([]any); len(g) == len(w) {
			for i := range w {
				all = append(all, lost(fmt.Sprintf("%s[%d]", path, i), g[i], w[i])...)
			}
			return all
		}
	default:
		if got == want {
			return nil
		}
	}
	return []string{fmt.Sprintf("%s was stored as %v, but is read as %v", path, want, got)}
}

// Filled returns value with every exported field made nonzero, at any depth. A string is set to its field's name in
// lowercase, and a number to the length of that name. Empty slices and maps get one element.
func Filled[T any](value T) T {
	fill(reflect.ValueOf(&value).Elem(), "value", nil)
	return value
}

func fill(v reflect.Value, name string, outer []reflect.Type) {
	switch kind := v.Kind(); {
	case kind == reflect.Struct && v.Type() != reflect.TypeFor[time.Time]():
		for i := 0; i < v.NumField() && !slices.Contains(outer, v.Type()); i++ {
			if f := v.Type().Field(i); f.IsExported() || f.Anonymous {
				fill(v.Field(i), strings.ToLower(f.Name), append(outer, v.Type()))
			}
		}
	case kind == reflect.Pointer:
		if v.IsNil() {
			v.Set(reflect.New(v.Type().Elem()))
		}
		fill(v.Elem(), name, outer)
	case kind == reflect.Array || kind == reflect.Slice && v.Type().Elem().Kind() != reflect.Uint8:
		if kind == reflect.Slice && v.Len() == 0 {
			v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		}
		for i := range v.Len() {
			fill(v.Index(i), name, outer)
		}
	case !v.IsZero():
	case kind == reflect.Map:
		key, element := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
		fill(key, "key", outer)
		fill(element, name, outer)
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(key, element)
	default:
		v.Set(reflect.ValueOf(sample(v, name)).Convert(v.Type()))
	}
}

func sample(v reflect.Value, name string) any {
	switch {
	case v.Type() == reflect.TypeFor[time.Time]():
		return time.Unix(1e9+int64(len(name)), 0).UTC()
	case v.Type() == reflect.TypeFor[json.RawMessage]():
		return fmt.Sprintf("{%q:true}", name)
	case v.Kind() == reflect.Bool:
		return true
	case v.CanInt() || v.CanUint() || v.CanFloat():
		return len(name)
	}
	return name
}
