package jobfile

import (
	"bytes"
	"encoding/json"
	"reflect"
	"slices"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// withoutDefaults returns a copy of a normalized job without the settings that Complete would fill in. Many defaults depend on other
// settings, so it finds them by leaving out one field after the other.
func withoutDefaults(s *job.Spec) *job.Spec {
	r := reduction{spec: clone(s), want: encode(completed(s))}
	r.reduceFields(nil)
	return r.spec
}

// reduction is a job from which defaults are being removed. Completing its spec always gives want.
type reduction struct {
	spec *job.Spec
	want []byte
}

// fieldPath leads from a job to a field, by the index of each field on the way. In a list, it selects that field in all
// items, so that the work doesn't grow with the square of the list's length.
type fieldPath []int

// in returns the fields of a job that the path leads to. The empty path leads to the job.
func (p fieldPath) in(s *job.Spec) []reflect.Value {
	values := []reflect.Value{reflect.ValueOf(s)}
	for _, index := range p {
		var fields []reflect.Value
		for _, v := range values {
			for _, item := range structsIn(v) {
				fields = append(fields, item.Field(index))
			}
		}
		values = fields
	}
	return values
}

// reduceFields reduces each field of the structs at a path.
func (r *reduction) reduceFields(parent fieldPath) {
	var structs []reflect.Value
	for _, v := range parent.in(r.spec) {
		structs = append(structs, structsIn(v)...)
	}
	if len(structs) == 0 {
		return
	}
	for field := range structs[0].Type().Fields() {
		path := slices.Concat(parent, field.Index)
		if kind := formOf(field).kind; kind == optionalForm || kind == blockForm && field.Type.Kind() == reflect.Pointer {
			r.reduce(path)
		}
		r.reduceFields(path)
	}
}

// reduce clears the fields at a path that have their default.
func (r *reduction) reduce(path fieldPath) {
	if !slices.ContainsFunc(path.in(r.spec), func(v reflect.Value) bool { return !v.IsZero() }) {
		return
	}
	without := clone(r.spec)
	for _, field := range path.in(without) {
		field.SetZero()
	}
	trial, defaults := clone(r.spec), path.in(completed(without))
	for n, field := range path.in(trial) {
		if n < len(defaults) && reflect.DeepEqual(field.Interface(), defaults[n].Interface()) {
			field.SetZero()
		}
	}
	if bytes.Equal(encode(completed(trial)), r.want) {
		r.spec = trial
	}
}

// completed returns a copy of a job with its defaults. Even an invalid job gets most of them.
func completed(s *job.Spec) *job.Spec {
	s = clone(s)
	_ = Complete(s)
	return s
}

func encode(s *job.Spec) []byte {
	data, _ := json.Marshal(s) // Normalize has done the same
	return data
}

func clone(s *job.Spec) *job.Spec {
	other := &job.Spec{}
	_ = json.Unmarshal(encode(s), other)
	return other
}
