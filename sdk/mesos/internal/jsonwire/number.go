package jsonwire

import (
	"bytes"
	"math"
	"strconv"
)

func (d *Decoder) doubleValue(name string) float64 {
	if d.peek() != '"' {
		tok, _ := d.plainNumber(name)
		return d.float(name, tok)
	}
	text := d.text()
	switch string(text) {
	case "Infinity":
		return math.Inf(1)
	case "-Infinity":
		return math.Inf(-1)
	case "NaN":
		return math.NaN()
	}
	tok, _ := d.quotedNumber(name, text)
	return d.float(name, tok)
}

// plainNumber is like number, but says which field has another type of value.
func (d *Decoder) plainNumber(name string) (tok []byte, integer bool) {
	if c := d.peek(); c != '-' && (c < '0' || c > '9') {
		d.unexpected(name)
		return nil, false
	}
	return d.number()
}

// space is JSON's whitespace.
const space = " \t\r\n"

// quotedNumber is like number, for the text of a string.
func (d *Decoder) quotedNumber(name string, text []byte) (tok []byte, integer bool) {
	if text = bytes.Trim(text, space); isInteger(text) { // also with leading zeros
		return text, true
	}
	inner := Decoder{data: text}
	if tok, integer = inner.number(); inner.err != nil || len(tok) < len(text) {
		d.fail(name, "Failed to parse '%s' as a JSON number", excerpt(text))
	}
	return tok, integer
}

func excerpt(text []byte) []byte { return bytes.ToValidUTF8(text[:min(len(text), nearBytes)], nil) }

func (d *Decoder) float(name string, tok []byte) float64 {
	if d.err != nil {
		return 0
	}
	v, err := strconv.ParseFloat(numberText(tok), 64)
	if err != nil {
		d.fail(name, "Number out of range")
	}
	if d.limits.Floats < 0 {
		d.fail(name, "Floating-point numbers are not allowed here")
	}
	if d.floats++; d.limits.Floats > 0 && d.floats > d.limits.Floats {
		d.fail(name, "More than %d floating-point numbers are not allowed; use several calls", d.limits.Floats)
	}
	if most := d.limits.Extremes; most > 0 && isExtreme(tok, v) {
		if d.extremes++; d.extremes > most {
			d.fail(name, "More than %d numbers below 1e-30, or above 1e30 with many digits, are not allowed; use an ordinary number", most)
		}
	}
	return v
}

// numberText returns a number for strconv, or "" if it's too long, which strconv refuses. A long one would be copied twice, without
// the pauses that toString makes.
func numberText(tok []byte) string {
	if len(tok) > longString {
		return ""
	}
	return string(tok)
}

// isExtreme reports whether a number may have taken strconv's slow path with a large exponent. That takes hundreds of times as
// long as usual.
func isExtreme(tok []byte, v float64) bool {
	const quickDigits = 19
	if math.Abs(v) > 1e30 {
		exponent := bytes.IndexAny(tok, "eE")
		return exponent < 0 || exponent > quickDigits
	}
	return math.Abs(v) < 1e-30 && bytes.ContainsAny(tok, "123456789")
}

// integerText returns the text of the next value, which must be an integer. If it has a fraction or an
// exponent (some clients write 3.6e+06), it is truncated like in Mesos and returned as a float, and isCut
// is true.
func (d *Decoder) integerText(name string) (tok []byte, cut float64, isCut bool) {
	var integer bool
	if d.peek() == '"' {
		tok, integer = d.quotedNumber(name, d.text())
	} else {
		tok, integer = d.plainNumber(name)
	}
	if integer || d.err != nil {
		return tok, 0, false
	}
	if i := bytes.IndexByte(tok, '.'); i > 0 && len(bytes.Trim(tok[i+1:], "0")) == 0 {
		return tok[:i], 0, false // 1795233158917677568.0 stays exact this way
	}
	return nil, math.Trunc(d.float(name, tok)), true
}

func isInteger(tok []byte) bool {
	if len(tok) > 0 && tok[0] == '-' {
		tok = tok[1:]
	}
	return len(tok) > 0 && len(bytes.Trim(tok, "0123456789")) == 0
}

func (d *Decoder) signed(name string, low, high int64) int64 {
	tok, cut, isCut := d.integerText(name)
	if d.err != nil {
		return 0
	}
	var v int64
	var err error
	if isCut {
		// For an int64, float64(high) rounds up to 2^63, which is already too large.
		if cut < float64(low) || cut > float64(high) || cut >= 1<<63 {
			d.fail(name, "Number out of range")
			return 0
		}
		return int64(cut)
	}
	if v, err = strconv.ParseInt(numberText(tok), 10, 64); err != nil || v < low || v > high {
		d.fail(name, "Number out of range")
		return 0
	}
	return v
}

func (d *Decoder) unsigned(name string, high uint64) uint64 {
	tok, cut, isCut := d.integerText(name)
	if d.err != nil {
		return 0
	}
	if isCut {
		if cut < 0 || cut > float64(high) || cut >= 1<<64 {
			d.fail(name, "Number out of range")
			return 0
		}
		return uint64(cut)
	}
	if string(tok) == "-0" {
		return 0
	}
	v, err := strconv.ParseUint(numberText(tok), 10, 64)
	if err != nil || v > high {
		d.fail(name, "Number out of range")
		return 0
	}
	return v
}
