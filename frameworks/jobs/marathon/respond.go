package marathon

import (
	"encoding/json"
	"io"
	"iter"
	"maps"
	"net/http"
	"slices"
)

// lazy is a list whose items are made while they're written. Decoded definitions take many times the memory of stored ones.
type lazy iter.Seq[any]

func lazily[A, B any](list []A, convert func(A) B) lazy {
	return func(yield func(any) bool) {
		for _, item := range list {
			if !yield(convert(item)) {
				return
			}
		}
	}
}

// lines is plain text that is made while it's written.
type lines func(*output)

// respond writes a string or lines as plain text, and anything else as JSON.
func respond(w http.ResponseWriter, status int, answer any) {
	out := &output{w: w}
	if text, ok := answer.(string); ok {
		answer = lines(func(o *output) { o.text(text) })
	}
	if write, ok := answer.(lines); ok {
		w.Header().Set("Content-Type", "text/plain; charset=utf-8")
		w.WriteHeader(status)
		write(out)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	out.value(answer)
	out.text("\n")
}

// output writes text or JSON until the client is gone.
type output struct {
	w   io.Writer
	err error
}

func (o *output) text(s string) {
	if o.err == nil {
		_, o.err = io.WriteString(o.w, s)
	}
}

func (o *output) value(value any) {
	switch v := value.(type) {
	case object:
		o.text("{")
		o.fields("", v)
	case appStatus:
		data, _ := json.Marshal(v) // only plain values
		o.text(string(data[:len(data)-len("}")]))
		o.fields(",", v.lists)
	case lazy:
		comma := ""
		o.text("[")
		v(func(item any) bool {
			o.text(comma)
			o.value(item)
			comma = ","
			return o.err == nil
		})
		o.text("]")
	default:
		data, _ := json.Marshal(v) // only plain values
		o.text(string(data))
	}
}

// fields writes the remaining fields of an object, and closes it. comma goes before the first one.
func (o *output) fields(comma string, rest object) {
	for _, name := range slices.Sorted(maps.Keys(rest)) {
		o.text(comma)
		o.value(name)
		o.text(":")
		o.value(rest[name])
		comma = ","
	}
	o.text("}")
}
