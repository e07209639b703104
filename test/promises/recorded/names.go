package recorded

import (
	"maps"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
)

// Names holds lists of names, keyed by where they appear. For example, it can map commands to their flags. A name can't contain spaces.
type Names map[string][]string

// Add appends names to the list with the given key.
func (n Names) Add(place string, names ...string) { n[place] = append(n[place], names...) }

// AddTags adds the field names of a struct and its nested structs. It takes the names from a struct tag, such as "hcl" or "json".
func (n Names) AddTags(place string, t reflect.Type, encoding string, above ...reflect.Type) {
	for t.Kind() == reflect.Pointer || t.Kind() == reflect.Slice || t.Kind() == reflect.Map {
		t = t.Elem()
	}
	if t.Kind() != reflect.Struct || slices.Contains(above, t) { // a type can contain itself
		return
	}
	for _, f := range reflect.VisibleFields(t) {
		if name, _, _ := strings.Cut(f.Tag.Get(encoding), ","); name != "" && name != "-" {
			n.Add(place, name)
			n.AddTags(place+"."+name, f.Type, encoding, append(slices.Clip(above), t)...)
		}
	}
}

// Grows checks that a set of names only grows. It fails the test if any name in the recorded file NAME.txt is now missing.
func Grows(t *testing.T, name string, names Names) {
	t.Helper()
	if Recording() {
		var text strings.Builder
		for _, place := range slices.Sorted(maps.Keys(names)) {
			for line := range slices.Chunk(slices.Compact(slices.Sorted(slices.Values(names[place]))), 12) {
				text.WriteString(place + ": " + strings.Join(line, " ") + "\n")
			}
		}
		Must(t, os.WriteFile(output(name+".txt"), []byte(text.String()), 0o644))
		return
	}
	Each(t, name+".txt", func(t *testing.T, d Data) {
		text, err := os.ReadFile(d.path + ".txt")
		if Must(t, err); len(text) == 0 {
			t.Fatal("the recorded list is empty")
		}
		for line := range strings.Lines(string(text)) {
			place, list, _ := strings.Cut(line, ": ")
			gone := slices.DeleteFunc(strings.Fields(list), func(n string) bool { return slices.Contains(names[place], n) })
			if len(gone) > 0 {
				t.Errorf("%s no longer has %s; what a release has must keep working", place, strings.Join(gone, " "))
			}
		}
	})
}
