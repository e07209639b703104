package mesosjson

import (
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

const (
	// maxMissing limits how many paths an error lists.
	maxMissing = 100
	// maxKey is how many characters of a map's key a path shows. The path of everything below a key repeats it, so
	// without a limit, time and memory would be quadratic.
	maxKey = 255
)

// Missing returns the dotted paths of the required fields that aren't set in m, but at most 100. A
// message's own fields come before those of the messages it contains. Long map keys are truncated. If no
// field is missing, Missing returns nil without using reflection.
func Missing(m proto.Message) []string {
	if proto.CheckInitialized(m) == nil {
		return nil
	}
	return appendMissing(nil, "", m.ProtoReflect())
}

// worthVisiting reports whether an item of a list or map can add a path. A visit takes several times as long as decoding the item.
func worthVisiting(out []string, item protoreflect.Value) bool {
	return len(out) < maxMissing && proto.CheckInitialized(item.Message().Interface()) != nil
}

func appendMissing(out []string, prefix string, m protoreflect.Message) []string {
	fields := m.Descriptor().Fields()
	for i := range fields.Len() {
		f := fields.Get(i)
		if f.Cardinality() == protoreflect.Required && !m.Has(f) && len(out) < maxMissing {
			out = append(out, prefix+string(f.Name()))
		}
	}
	for i := range fields.Len() {
		f := fields.Get(i)
		if m.Has(f) && f.Message() != nil && len(out) < maxMissing {
			out = appendMissingIn(out, prefix+string(f.Name()), f, m.Get(f))
		}
	}
	return out
}

func appendMissingIn(out []string, name string, f protoreflect.FieldDescriptor, v protoreflect.Value) []string {
	switch {
	case f.IsMap() && f.MapValue().Message() != nil:
		var keys []string
		for k, item := range v.Map().Range {
			if worthVisiting(out, item) {
				keys = append(keys, k.String())
			}
		}
		slices.Sort(keys)
		for _, k := range keys[:min(len(keys), maxMissing)] {
			item := v.Map().Get(protoreflect.ValueOfString(k).MapKey())
			out = appendMissing(out, fmt.Sprintf("%s[%.*s].", name, maxKey, k), item.Message())
		}
	case f.IsMap():
	case f.IsList():
		for i := range v.List().Len() {
			if item := v.List().Get(i); worthVisiting(out, item) {
				out = appendMissing(out, fmt.Sprintf("%s[%d].", name, i), item.Message())
			}
		}
	default:
		out = appendMissing(out, name+".", v.Message())
	}
	return out
}
