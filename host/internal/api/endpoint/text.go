package endpoint

import (
	"cmp"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"
)

// Limits on each string in any call, in bytes.
const (
	// maxID is for IDs. Events, errors and logs repeat them, even invalid ones. Valid ones are shorter still, but Mesos has its own errors
	// for that.
	maxID = 4 << 10
	// maxString is for the other strings; see mayBeLong for exceptions. Splitting or quoting a string can take many times its length
	// in memory, so we limit it once, here. Linux has the same limit for a command-line argument.
	maxString = 128 << 10
)

// mayBeLong reports whether maxString doesn't apply to a field, or to the strings inside it. Code must check the length of these before it
// parses or quotes them.
func mayBeLong(f protoreflect.FieldDescriptor) bool {
	switch f.FullName() {
	case "mesos.v1.TaskInfo.name", "mesos.v1.ExecutorInfo.name", "mesos.v1.Label.key", "mesos.v1.Label.value", "mesos.v1.OperationStatus.message",
		"mesos.v1.CommandInfo.value", "mesos.v1.CommandInfo.arguments", "mesos.v1.Environment.Variable.value":
		return true // frameworks put their own data there, such as scripts
	case "mesos.v1.executor.Call.subscribe", "mesos.v1.executor.Call.update":
		return true // statuses have lower limits, and an executor that repeats an invalid one must still be able to subscribe
	}
	return false
}

// checkStrings returns an error if a string in a message is too long. If long is set, it checks only IDs, such as a TaskID.
func checkStrings(m protoreflect.Message, long bool) (err error) {
	m.Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		long := long || mayBeLong(f)
		switch {
		case f.IsMap():
			v.Map().Range(func(key protoreflect.MapKey, v protoreflect.Value) bool {
				err = cmp.Or(checkValue(f.MapKey(), key.Value(), long), checkValue(f.MapValue(), v, long))
				return err == nil
			})
		case f.IsList():
			for i, list := 0, v.List(); i < list.Len() && err == nil; i++ {
				err = checkValue(f, list.Get(i), long)
			}
		default:
			err = checkValue(f, v, long)
		}
		return err == nil
	})
	return err
}

// checkValue is checkStrings for the value of a field, or for one item of it.
func checkValue(f protoreflect.FieldDescriptor, v protoreflect.Value, long bool) error {
	if f.Message() != nil {
		return checkStrings(v.Message(), long)
	}
	if f.Kind() != protoreflect.StringKind || len(v.String()) <= maxID {
		return nil
	}
	switch n, holder := len(v.String()), string(f.Parent().Name()); {
	case strings.HasSuffix(holder, "ID"):
		return BadRequest("%s has %d bytes; the limit is %d", holder, n, maxID)
	case n > maxString && !long:
		return BadRequest("%s.%s has %d bytes; the limit is %d", holder, f.Name(), n, maxString)
	}
	return nil
}
