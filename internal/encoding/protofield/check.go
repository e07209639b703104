package protofield

import (
	"cmp"
	"errors"
	"fmt"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// Limits on messages: a few bytes can take a lot of memory once they are decoded.
const (
	maxMessages = 1 << 20
	maxDepth    = 100
	// maxFields limits the time for fields that take no memory: unknown ones, and those that replace an earlier value.
	maxFields = 2 * maxMessages
	// maxRuns limits the packed runs of numbers in each item of a list, and in the rest of the message. The decoder copies a list every time
	// it appends a run, so many runs take quadratic time. Each item can have its own count because the decoder never merges two items,
	// although it merges other fields that occur twice. Encoders write one run per list, and no item has more than a few lists.
	maxRuns = 32
)

// MaxEntries limits the entries of all maps in a message. The protobuf library handles maps with reflection, so each entry takes several times
// as long as an item of a list.
const MaxEntries = 50_000

// Check checks a protobuf message before it is decoded, and returns the number of messages and items of lists in it. It
// refuses a message with more of them than any call needs. It also refuses text that isn't UTF-8, which protobuf's decoder
// accepts in Mesos's messages: JSON can't hold such text, and sending it on to an agent or a plugin would break the
// connection. And it refuses nested groups; see errGroups. Like Mesos, it refuses an unknown value in a required enum, because
// most clients can't decode a response that contains one. Malformed messages are left to the decoder.
func Check(body []byte, of protoreflect.MessageDescriptor) (messages int, err error) {
	c := checker{left: maxMessages}
	if err = c.fields(body, of, maxDepth); c.left < 0 {
		err = fmt.Errorf("More than %d messages", maxMessages) //nolint:staticcheck // clients see it
	}
	return maxMessages - c.left, cmp.Or(err, c.unknown)
}

// Limit is like Check with another limit on messages and items of lists. It accepts unknown values of enums, which agents may report.
func Limit(most int, body []byte, of protoreflect.MessageDescriptor) error {
	_, err := Count(most, body, of)
	return err
}

// Count is like Limit, and also returns the number of messages and items of lists.
func Count(most int, body []byte, of protoreflect.MessageDescriptor) (parts int, err error) {
	c := checker{left: most}
	if err := c.fields(body, of, maxDepth); c.left >= 0 {
		return most - c.left, err
	}
	return most, fmt.Errorf("the message has more than %d parts", most)
}

// Controls returns how many characters in the text of a valid message take six bytes in JSON.
func Controls(body []byte, of protoreflect.MessageDescriptor) int {
	c := checker{left: maxMessages, controls: new(int)}
	_ = c.fields(body, of, maxDepth) // the caller has checked it
	return *c.controls
}

type checker struct {
	left     int  // how many more messages and items there may be
	controls *int // nil unless they are counted
	runs     int  // in the current item; see maxRuns
	seen     int  // fields so far
	entries  int  // of maps, so far
	// unknown is the error for the first unknown value in a required enum.
	unknown error
}

func (c *checker) countControls(text []byte) {
	for i := 0; c.controls != nil && i < len(text); i++ {
		if x := text[i]; x < ' ' && x != '\n' && x != '\r' && x != '\t' {
			*c.controls++
		}
	}
}

// errTooMany ends the check of a message with too many parts.
var errTooMany = errors.New("too many parts")

// errGroups is the error for a group inside a group. Groups are an obsolete encoding that Mesos doesn't use. The library skips them
// recursively, so 10 KB of them leave the connection's goroutine with megabytes of stack.
var errGroups = errors.New("it has nested groups, which no Mesos message uses")

func (c *checker) count(parts int) error {
	if c.left -= parts; c.left < 0 {
		return errTooMany
	}
	return nil
}

func (c *checker) fields(b []byte, of protoreflect.MessageDescriptor, depth int) error {
	if depth == 0 {
		return fmt.Errorf("Nested deeper than %d", maxDepth) //nolint:staticcheck // clients see it
	}
	if err := c.count(1); err != nil {
		return err
	}
	for inGroup := false; len(b) > 0; {
		number, kind, n := protowire.ConsumeTag(b)
		if n < 0 {
			return nil
		}
		if c.seen++; c.seen > maxFields {
			return fmt.Errorf("it has more than %d fields; use several calls", maxFields)
		}
		b = b[n:]
		if kind == protowire.StartGroupType && inGroup {
			return errGroups
		}
		if kind == protowire.StartGroupType || kind == protowire.EndGroupType {
			inGroup = kind == protowire.StartGroupType
			continue
		}
		if n = protowire.ConsumeFieldValue(number, kind, b); n < 0 {
			return nil
		}
		f := of.Fields().ByNumber(number)
		if inGroup { // the decoder skips its fields
			f = nil
		}
		if f != nil && kind == protowire.BytesType {
			value, _ := protowire.ConsumeBytes(b)
			if err := c.field(value, f, depth); err != nil {
				return err
			}
		}
		if f != nil && kind == protowire.VarintType && f.Cardinality() == protoreflect.Required {
			c.checkEnum(b, f)
		}
		if err := c.count(numbers(f, n)); err != nil {
			return err
		}
		b = b[n:]
	}
	return nil
}

// checkEnum records an error if f is an enum and b begins with an unknown value.
func (c *checker) checkEnum(b []byte, f protoreflect.FieldDescriptor) {
	if f.Enum() == nil || c.unknown != nil {
		return
	}
	value, _ := protowire.ConsumeVarint(b)
	if number := protoreflect.EnumNumber(value); f.Enum().Values().ByNumber(number) == nil { //nolint:gosec // as a decoder does
		c.unknown = fmt.Errorf("the required field '%s.%s' has the unknown value %d", f.Parent().Name(), f.Name(), number)
	}
}

// numbers returns how many numbers a value of n bytes may have if its field is a list of numbers, and 0 otherwise.
func numbers(f protoreflect.FieldDescriptor, n int) int {
	if f == nil || !f.IsList() || f.Message() != nil || f.Kind() == protoreflect.StringKind || f.Kind() == protoreflect.BytesKind {
		return 0
	}
	return n // each takes at least one byte
}

// textError is an error about text that isn't UTF-8, in the field with the given path.
type textError struct{ path string }

func (e *textError) Error() string { return "'" + e.path + "' is not UTF-8" }

func (c *checker) field(value []byte, f protoreflect.FieldDescriptor, depth int) error {
	switch f.Kind() {
	case protoreflect.StringKind:
		if !utf8.Valid(value) {
			return &textError{string(f.Name())}
		}
		c.countControls(value)
	case protoreflect.MessageKind:
		if f.IsMap() {
			if c.entries++; c.entries > MaxEntries {
				return fmt.Errorf("it has more than %d map entries; use several calls", MaxEntries)
			}
		}
		if f.Cardinality() == protoreflect.Repeated {
			defer func(outer int) { c.runs = outer }(c.runs)
			c.runs = 0
		}
		err := c.fields(value, f.Message(), depth-1)
		if text, ok := errors.AsType[*textError](err); ok {
			text.path = string(f.Name()) + "." + text.path
		}
		return err
	}
	if c.runs += numbers(f, 1); c.runs > maxRuns {
		return fmt.Errorf("'%s' is split into more than %d packed runs", f.Name(), maxRuns)
	}
	if f.IsList() {
		return c.count(1)
	}
	return nil
}
