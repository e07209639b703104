package web

import (
	"bytes"
	"encoding/json"
	"fmt"
	"weak"
)

// parts are the contents of a view by name. A page is sent only those that have changed.
type parts map[string]any

// stamped is a part that is rendered only if its stamp, which must be comparable, has changed.
type stamped struct {
	stamp  any
	render func() any
}

// listed is a part that stands for a list. The viewer is charged for the whole list, although the page gets only value.
type listed struct {
	length int
	value  any
}

// listEntry is the memory for an entry of a census.List, in bytes.
const listEntry = 16

// frame is a view at one time, as JSON. It never changes.
type frame struct {
	parts map[string]*encoded
	// failure is the field of an event that says why there are no parts.
	failure []byte
	// delta caches the result of since(previous), because most viewers have the previous frame.
	previous weak.Pointer[frame]
	delta    [][]byte
}

// encoded is one part of a frame, as JSON. Frames share the parts that haven't changed.
type encoded struct {
	stamp any
	data  []byte // the name and the value
	// besides is other memory that the view keeps, in bytes.
	besides int
}

// size returns how many bytes a frame keeps in memory. It may be nil.
func (f *frame) size() (bytes int64) {
	if f != nil {
		for _, e := range f.parts {
			bytes += int64(len(e.data) + e.besides)
		}
	}
	return bytes
}

func failed(err error) *frame { return &frame{failure: appendText([]byte(`"error":`), err.Error())} }

func appendText(b []byte, text string) []byte {
	quoted, _ := json.Marshal(text) // never fails for a string
	return append(b, quoted...)
}

// next returns the frame that follows f, which may be nil.
func (f *frame) next(p parts) *frame {
	var old map[string]*encoded
	if f != nil {
		old = f.parts
	}
	n := &frame{parts: make(map[string]*encoded, len(p))}
	for name, value := range p {
		e, err := encode(name, value, old[name])
		if err != nil {
			return failed(fmt.Errorf("encode %s: %w", name, err))
		}
		n.parts[name] = e
	}
	if old != nil {
		n.previous, n.delta = weak.Make(f), n.difference(old)
	}
	return n
}

// encode encodes a part. old may be nil.
func encode(name string, value any, old *encoded) (*encoded, error) {
	var stamp any
	besides := 0
	if l, ok := value.(listed); ok {
		besides, value = listEntry*l.length, l.value
	}
	if s, ok := value.(stamped); ok {
		if old != nil && s.stamp == old.stamp {
			return old, nil
		}
		stamp, value = s.stamp, s.render()
	}
	data, err := json.Marshal(value)
	return &encoded{stamp, append(append(appendText(nil, name), ':'), data...), besides}, err
}

// since returns the field of an event for a page that has the frame old, which may be nil. It is empty if there is nothing
// to send. The field is in pieces, so the parts don't have to be copied for a slow page.
func (f *frame) since(old *frame) [][]byte {
	switch {
	case f == old:
		return nil
	case f.failure != nil:
		return [][]byte{f.failure}
	case old == nil || old.failure != nil:
		return f.difference(nil)
	case old == f.previous.Value():
		return f.delta
	}
	return f.difference(old.parts)
}

// difference encodes the parts that have changed. Removed parts are null. A page that has nothing yet always gets a field.
func (f *frame) difference(old map[string]*encoded) [][]byte {
	pieces, comma := [][]byte{[]byte(`"parts":{`)}, []byte(",")
	for name, e := range f.parts {
		if old[name] == nil || !bytes.Equal(e.data, old[name].data) {
			pieces = append(pieces, e.data, comma)
		}
	}
	for name := range old {
		if f.parts[name] == nil {
			pieces = append(pieces, append(appendText(nil, name), ":null"...), comma)
		}
	}
	if len(pieces) == 1 && old != nil {
		return nil
	}
	return append(pieces[:max(1, len(pieces)-1)], []byte("}"))
}
