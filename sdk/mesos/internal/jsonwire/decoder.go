package jsonwire

import (
	"errors"
	"fmt"
	"strconv"
)

// Limits bounds what decoding hostile input can cost.
type Limits struct {
	Depth    int // nested objects and arrays
	Messages int // messages, map entries and repeated strings; an empty message is 2 bytes of text but far more memory
	Extremes int // numbers that are slow to parse (see isExtreme); 0 means no limit
	Entries  int // map entries; 0 means no limit
	Floats   int // numbers that are parsed as floats; 0 means no limit, and a negative value allows none
}

// A Decoder reads one JSON text. After an error, it reads nothing more and every method returns its zero
// value.
type Decoder struct {
	data     []byte
	pos      int
	err      error
	limits   Limits
	depth    int
	messages int
	extremes int
	floats   int
	entries  int
	path     []step
	scratch  []byte
}

// step is an element of the path to the current field.
type step struct {
	name  string
	index int // -1 if the field isn't repeated
}

// Decode calls fill to read data, which must be one JSON object. The error is a [*SyntaxError] or a
// [*ConversionError].
func Decode(data []byte, limits Limits, fill func(*Decoder)) error {
	d := &Decoder{data: data, limits: limits}
	if d.peek() != '{' {
		if err := Check(data, limits); err != nil {
			return err
		}
		return &ConversionError{Reason: "Expecting a JSON object"}
	}
	fill(d)
	d.end()
	var conversion *ConversionError
	if errors.As(d.err, &conversion) {
		// If data isn't even JSON, that's the error to report.
		again := &Decoder{data: data, limits: limits, scratch: d.scratch}
		if err := again.check(); err != nil {
			return err
		}
	}
	return d.err
}

// Check returns an error if data isn't one JSON value within the limits.
func Check(data []byte, limits Limits) error {
	return (&Decoder{data: data, limits: limits}).check()
}

func (d *Decoder) check() error {
	d.Skip()
	d.end()
	return d.err
}

func (d *Decoder) end() {
	if d.peek(); d.pos < len(d.data) {
		d.syntax("")
	}
}

// fail sets the error: the value doesn't match the field.
func (d *Decoder) fail(name, format string, args ...any) {
	if d.err != nil {
		return
	}
	path := d.at(name)
	d.err = &ConversionError{Path: path, Reason: fmt.Sprintf(format, args...) + " for field '" + path + "'"}
}

// at returns the path of a field of the current message.
func (d *Decoder) at(name string) string {
	var b []byte
	for _, s := range d.path {
		b = append(b, s.name...)
		if s.index >= 0 {
			b = append(b, '[')
			b = strconv.AppendInt(b, int64(s.index), 10)
			b = append(b, ']')
		}
		b = append(b, '.')
	}
	return string(append(b, name...))
}

// unexpected sets the error: the field doesn't accept this type of value.
func (d *Decoder) unexpected(name string) {
	var kind string
	switch c := d.peek(); {
	case c == '"':
		kind = "string"
	case c == '{':
		kind = "object"
	case c == '[':
		kind = "array"
	case c == 't' || c == 'f':
		kind = "boolean"
	case c == '-' || '0' <= c && c <= '9':
		kind = "number"
	default:
		d.syntax("")
		return
	}
	d.fail(name, "Not expecting a JSON %s", kind)
}

func (d *Decoder) enter() bool {
	d.depth++
	if d.depth > d.limits.Depth && d.err == nil {
		d.err = &ConversionError{Reason: fmt.Sprintf("Nested deeper than %d", d.limits.Depth)}
	}
	return d.err == nil
}

// An Object iterates over the fields of a JSON object.
type Object struct {
	d      *Decoder
	opened bool
	key    []byte
}

// Object starts reading an object, which must be the next value.
func (d *Decoder) Object() Object { return Object{d: d} }

// Next moves to the next field. The caller must then read or skip its value.
func (o *Object) Next() bool {
	d := o.d
	if d.err != nil {
		return false
	}
	c := d.peek()
	switch {
	case !o.opened && c == '{':
		o.opened = true
		d.pos++
		if !d.enter() {
			return false
		}
		if d.peek() != '}' {
			return o.name()
		}
		fallthrough
	case o.opened && c == '}':
		d.pos++
		d.depth--
		return false
	case o.opened && c == ',':
		d.pos++
		return o.name()
	}
	d.syntax("")
	return false
}

func (o *Object) name() bool {
	o.key = o.d.text()
	if o.d.err == nil && o.d.peek() == ':' {
		o.d.pos++
		return true
	}
	o.d.syntax("")
	return false
}

// Name returns the field's name. It's valid until the value is read.
func (o *Object) Name() []byte { return o.key }

// An Array iterates over the values of a repeated field. As in Mesos, a value that isn't an array counts as
// an array with one element, and null as an empty array. Arrays in arrays are flattened.
type Array struct {
	d     *Decoder
	state arrayState
	outer int // how many arrays are open around the current one
}

type arrayState int

const (
	arrayBefore arrayState = iota
	arrayOpen
	arrayOver
)

// Array starts reading a repeated field.
func (d *Decoder) Array() Array { return Array{d: d} }

// Next moves to the next element, skipping nulls.
func (a *Array) Next() bool {
	for a.d.err == nil {
		switch {
		case !a.advance():
			if a.outer == 0 {
				return false
			}
			a.outer, a.state = a.outer-1, arrayOpen
		case a.d.peek() == '[':
			a.outer, a.state = a.outer+1, arrayBefore
		case !a.d.null():
			return a.d.err == nil
		}
	}
	return false
}

func (a *Array) advance() bool {
	d := a.d
	if d.err != nil || a.state == arrayOver {
		return false
	}
	c := d.peek()
	switch {
	case a.state == arrayBefore && c != '[':
		a.state = arrayOver
		return true
	case a.state == arrayBefore:
		a.state = arrayOpen
		d.pos++
		if !d.enter() {
			return false
		}
		if d.peek() != ']' {
			return true
		}
		fallthrough
	case c == ']':
		a.state = arrayOver
		d.pos++
		d.depth--
		return false
	case c == ',':
		d.pos++
		return true
	}
	d.syntax("")
	return false
}

// Skip reads and ignores a value of any type.
func (d *Decoder) Skip() {
	if d.err != nil {
		return
	}
	switch c := d.peek(); {
	case c == '"':
		d.text()
	case c == '{':
		for o := d.Object(); o.Next(); {
			d.Skip()
		}
	case c == '[':
		for a := d.Array(); a.advance(); {
			d.Skip()
		}
	case c == 't':
		d.literal("true")
	case c == 'f':
		d.literal("false")
	case c == 'n':
		d.literal("null")
	default:
		d.number()
	}
}
