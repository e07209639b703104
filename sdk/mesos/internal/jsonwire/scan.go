package jsonwire

import (
	"bytes"
	"unicode/utf16"
	"unicode/utf8"
)

// nearBytes is how many bytes of the text a syntax error shows.
const nearBytes = 64

func (d *Decoder) syntax(reason string) {
	if d.err != nil {
		return
	}
	rest := d.data[d.pos:]
	if i := bytes.IndexByte(rest, '\n'); i >= 0 {
		rest = rest[:i]
	}
	rest = rest[:min(len(rest), nearBytes)]
	d.err = &SyntaxError{
		Line:   1 + bytes.Count(d.data[:d.pos], []byte{'\n'}),
		Near:   string(bytes.ToValidUTF8(rest, []byte("\uFFFD"))),
		Reason: reason,
	}
}

// peek skips whitespace and returns the next byte, or 0 at the end.
func (d *Decoder) peek() byte {
	for d.pos < len(d.data) {
		switch c := d.data[d.pos]; c {
		case ' ', '\t', '\n', '\r':
			d.pos++
		default:
			return c
		}
	}
	return 0
}

// literal consumes word, which must be next.
func (d *Decoder) literal(word string) bool {
	if d.err == nil && bytes.HasPrefix(d.data[d.pos:], []byte(word)) {
		d.pos += len(word)
		return true
	}
	d.syntax("")
	return false
}

// null consumes the next value if it's null, and reports whether it was.
func (d *Decoder) null() bool {
	return d.peek() == 'n' && d.literal("null")
}

// text consumes a string and returns it without quotes and escapes. The result is valid until the next
// call.
func (d *Decoder) text() []byte {
	if d.err != nil || d.peek() != '"' {
		d.syntax("")
		return nil
	}
	start := d.pos + 1
	for i := start; i < len(d.data); i++ {
		switch c := d.data[i]; {
		case c == '"':
			d.pos = i + 1
			return d.data[start:i]
		case c == '\\' || c >= utf8.RuneSelf:
			return d.escapedText(start, i)
		case c < ' ':
			d.pos = i
			d.syntax("control character in a string")
			return nil
		}
	}
	d.pos = len(d.data)
	d.syntax("")
	return nil
}

// escapedText continues text at i, the string's first escape or non-ASCII byte.
func (d *Decoder) escapedText(start, i int) []byte {
	// The result is never longer than the text. Growing step by step would leave several times its length as garbage.
	out := appendLong(grow(d.scratch[:0], d.textEnd(i)-start), d.data[start:i])
	for i < len(d.data) {
		c := d.data[i]
		switch {
		case c == '"':
			d.pos, d.scratch = i+1, out
			return out
		case c < ' ':
			d.pos = i
			d.syntax("control character in a string")
			return nil
		case c == '\\':
			d.pos = i
			var ok bool
			if out, i, ok = d.escape(out, i+1); !ok {
				d.syntax("invalid escape")
				return nil
			}
		case c < utf8.RuneSelf:
			out = append(out, c)
			i++
		default:
			_, size := utf8.DecodeRune(d.data[i:])
			if size == 1 {
				d.pos = i
				d.syntax("not UTF-8")
				return nil
			}
			out = append(out, d.data[i:i+size]...)
			i += size
		}
	}
	d.pos = len(d.data)
	d.syntax("")
	return nil
}

// textEnd returns the index of the quote that ends the string around i, or the end of the data if there is none.
func (d *Decoder) textEnd(i int) int {
	for ; i < len(d.data) && d.data[i] != '"'; i++ {
		if d.data[i] == '\\' {
			i++
		}
	}
	return min(i, len(d.data))
}

// escape appends the character that an escape stands for. i is the index after the backslash. It returns
// the index after the escape.
func (d *Decoder) escape(out []byte, i int) ([]byte, int, bool) {
	if i >= len(d.data) {
		return out, i, false
	}
	switch c := d.data[i]; c {
	case '"', '\\', '/':
		return append(out, c), i + 1, true
	case 'b':
		return append(out, '\b'), i + 1, true
	case 'f':
		return append(out, '\f'), i + 1, true
	case 'n':
		return append(out, '\n'), i + 1, true
	case 'r':
		return append(out, '\r'), i + 1, true
	case 't':
		return append(out, '\t'), i + 1, true
	case 'u':
		return d.unicodeEscape(out, i+1)
	}
	return out, i, false
}

func (d *Decoder) unicodeEscape(out []byte, i int) ([]byte, int, bool) {
	r, ok := d.hex4(i)
	if !ok {
		return out, i, false
	}
	i += 4
	if !utf16.IsSurrogate(r) {
		return utf8.AppendRune(out, r), i, true
	}
	if !bytes.HasPrefix(d.data[i:], []byte(`\u`)) {
		return out, i, false
	}
	low, ok := d.hex4(i + 2)
	r = utf16.DecodeRune(r, low)
	if !ok || r == utf8.RuneError {
		return out, i, false
	}
	return utf8.AppendRune(out, r), i + 6, true
}

func (d *Decoder) hex4(i int) (rune, bool) {
	if i+4 > len(d.data) {
		return 0, false
	}
	var r rune
	for _, c := range d.data[i : i+4] {
		switch {
		case '0' <= c && c <= '9':
			r = r<<4 | rune(c-'0')
		case 'a' <= c && c <= 'f':
			r = r<<4 | rune(c-'a'+10)
		case 'A' <= c && c <= 'F':
			r = r<<4 | rune(c-'A'+10)
		default:
			return 0, false
		}
	}
	return r, true
}

// number consumes a number. It returns the number's text and whether it's an integer without fraction and
// exponent.
func (d *Decoder) number() (tok []byte, integer bool) {
	start, i := d.pos, d.pos
	if i < len(d.data) && d.data[i] == '-' {
		i++
	}
	first := i
	i = d.digits(i)
	if i == first || (d.data[first] == '0' && i > first+1) {
		d.pos = first
		d.syntax("")
		return nil, false
	}
	integer = true
	if i < len(d.data) && d.data[i] == '.' {
		integer = false
		if i = d.fraction(i + 1); i < 0 {
			return nil, false
		}
	}
	if i < len(d.data) && (d.data[i] == 'e' || d.data[i] == 'E') {
		integer = false
		i++
		if i < len(d.data) && (d.data[i] == '+' || d.data[i] == '-') {
			i++
		}
		if i = d.fraction(i); i < 0 {
			return nil, false
		}
	}
	d.pos = i
	return d.data[start:i], integer
}

// fraction skips the digits at i and returns the index after them, or -1 if there are none.
func (d *Decoder) fraction(i int) int {
	if end := d.digits(i); end > i {
		return end
	}
	d.pos = i
	d.syntax("")
	return -1
}

func (d *Decoder) digits(i int) int {
	for i < len(d.data) && '0' <= d.data[i] && d.data[i] <= '9' {
		i++
	}
	return i
}
