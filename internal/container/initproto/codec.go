package initproto

import "encoding/binary"

// codec writes or reads values: integers as base-128 varints, strings and lists after their length. Its methods take pointers, so
// that one list of a type's fields serves both directions. Writing never changes a value.
type codec struct {
	// b has the bytes that were written, or those that are left to read.
	b       []byte
	reading bool
	// bad is set after an error in reading. All further values are then zero.
	bad bool
}

// encode appends a value's encoding to dst. fields is the codec's method for the value's type.
func encode[T any](dst []byte, value *T, fields func(*codec, *T)) []byte {
	c := codec{b: dst}
	fields(&c, value)
	return c.b
}

// decode reads a value from the front of b, and ignores the bytes after it.
func decode[T any](b []byte, fields func(*codec, *T)) (T, error) {
	var value, zero T
	c := codec{b: b, reading: true}
	fields(&c, &value)
	if c.bad {
		return zero, errMalformed
	}
	return value, nil
}

// number writes v and returns it, or reads a number and returns that. Reading fails if the number is greater than most.
func (c *codec) number(v, most uint64) uint64 {
	if !c.reading {
		c.b = binary.AppendUvarint(c.b, v)
		return v
	}
	v, size := binary.Uvarint(c.b)
	if size <= 0 || v > most {
		c.fail()
		return 0
	}
	c.b = c.b[size:]
	return v
}

// store sets a field, unless the codec is writing.
func store[T any](c *codec, field *T, value T) {
	if c.reading {
		*field = value
	}
}

func (c *codec) uint(v *uint64) { store(c, v, c.number(*v, 1<<64-1)) }

func (c *codec) uint32(v *uint32) {
	store(c, v, uint32(c.number(uint64(*v), 1<<32-1))) //nolint:gosec // number has checked the range
}

func (c *codec) bool(v *bool) {
	var bit uint64
	if *v {
		bit = 1
	}
	store(c, v, c.number(bit, 1) == 1)
}

// length writes or reads the length of a string or a list. A length greater than the number of remaining bytes is an error, so a
// malformed plan can't make mezzo-init allocate much memory.
func (c *codec) length(n int) int {
	v := c.number(uint64(n), 1<<31-1) //nolint:gosec // not negative
	if c.reading && v > uint64(len(c.b)) {
		c.fail()
		return 0
	}
	return int(v) //nolint:gosec // a length
}

func (c *codec) str(s *string) {
	n := c.length(len(*s))
	if c.reading {
		*s, c.b = string(c.b[:n]), c.b[n:]
	} else {
		c.b = append(c.b, *s...)
	}
}

func (c *codec) strs(all *[]string) { list(c, all, c.str) }

// list writes or reads a list. An empty one is read as nil.
func list[T any](c *codec, items *[]T, fields func(*T)) {
	if n := c.length(len(*items)); c.reading && n > 0 {
		*items = make([]T, n)
	}
	for i := range *items {
		fields(&(*items)[i])
	}
}

// optional writes or reads a value that may be nil.
func optional[T any](c *codec, value **T, fields func(*T)) {
	present := *value != nil
	c.bool(&present)
	if !present {
		return
	}
	store(c, value, new(T))
	fields(*value)
}

func (c *codec) fail() {
	c.b, c.bad = nil, true
}

func putUint32(b []byte, v uint32) {
	b[0], b[1], b[2], b[3] = byte(v>>24), byte(v>>16), byte(v>>8), byte(v)
}
