package jobfile

import (
	"bytes"
	"encoding/json"
	"reflect"
	"slices"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// withoutDefaults returns a copy of a normalized job without the settings that Complete would fill in. Many defaults
// depend on other settings, so the function finds the defaults by clearing one field at a time and checking the result.
func withoutDefaults(s *job.Spec) *job.Spec {
	r := reduction{spec: clone(s), want: encode(completed(s))}
	r.reduceFields(nil)
	return r.spec
}

// reduction holds a job while its defaults are being removed. Invariant: encode(completed(spec)) equals want.
type reduction struct {
	spec *job.Spec
	want []byte
}

// fieldPath locates a field in a job, as a sequence of struct field indexes. A path that passes through a list selects
// the field in every item at once, so that the work isn't quadratic in the list's length.
type fieldPath []int

// in returns the fields of s that the path selects. The empty path selects s itself.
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

// reduce clears the selected fields that are set to their default, unless clearing them would change the completed job.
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

// completed returns a copy of a job with its defaults filled in. It ignores errors, because an invalid job still gets most defaults.
func completed(s *job.Spec) *job.Spec {
	s = clone(s)
	_ = Complete(s)
	return s
}

func encode(s *job.Spec) []byte {
	data, _ := json.Marshal(s) // can't fail, because Normalize has already encoded this job
	return data
}

func clone(s *job.Spec) *job.Spec {
	other := &job.Spec{}
	_ = json.Unmarshal(encode(s), other)
	return other
}
