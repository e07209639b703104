package protofield

import (
	"bytes"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

func message(number protowire.Number, value ...byte) []byte {
	return protowire.AppendBytes(protowire.AppendTag(nil, number, protowire.BytesType), value)
}

// The decoder copies a list for each packed run, so 250 KB of runs can keep it busy for many seconds.
func TestPackedRunsAreLimited(t *testing.T) {
	t.Parallel()
	const many = 100
	run := message(1, 0xe8, 0x07) // one capability
	container := func(capabilities []byte) []byte {
		return message(9, append([]byte{8, 2}, message(8, message(3, capabilities...)...)...)...)
	}
	task := func(rest []byte) []byte {
		return message(1, bytes.Join([][]byte{message(1), message(2, message(1)...), message(3, message(1)...), rest}, nil)...)
	}
	of := (&mesos.TaskGroupInfo{}).ProtoReflect().Descriptor()
	for name, one := range map[string]struct {
		body  []byte
		valid bool
	}{
		"runs in one message":                {task(container(bytes.Repeat(run, many))), false},
		"runs in messages that are merged":   {task(bytes.Repeat(container(run), many)), false},
		"items of another list between them": {task(bytes.Repeat(append(container(run), message(10, message(1, message(1)...)...)...), many)), false},
		"one run in each of many tasks":      {bytes.Repeat(task(container(run)), many), true},
		"numbers that aren't packed":         {task(container(bytes.Repeat([]byte{8, 0xe8, 0x07}, many))), true},
	} {
		if _, err := Check(one.body, of); (err == nil) != one.valid {
			t.Errorf("%s: Check returns %v", name, err)
		}
		if err := ShapeOf(of).Check(maxMessages, one.body); (err == nil) != one.valid {
			t.Errorf("%s: Shape.Check returns %v", name, err)
		}
	}
}

// Most protobuf libraries take an unknown value for a missing field. If that field is required, they can't read any response that has it.
func TestUnknownValuesOfEnums(t *testing.T) {
	t.Parallel()
	of := (&mesos.TaskInfo{}).ProtoReflect().Descriptor()
	for name, one := range map[string]struct {
		body  []byte
		valid bool
	}{
		"known container.type":         {message(9, 8, 2), true},
		"unknown container.type":       {message(9, 8, 99), false},
		"unknown after a known one":    {message(9, 8, 2, 8, 99), false},
		"unknown discovery.visibility": {message(11, 8, 99), false},
		"unknown mode of a volume":     {message(9, message(2, 24, 99)...), false},
		"unknown optional check.type":  {message(13, 8, 99), true},
	} {
		if _, err := Check(one.body, of); (err == nil) != one.valid {
			t.Errorf("%s: Check returns %v", name, err)
		}
		if err := Limit(maxMessages, one.body, of); err != nil { // agents must be able to report the tasks that they have
			t.Errorf("%s: Limit returns %v", name, err)
		}
	}
}

func TestNestedGroupsAreRefused(t *testing.T) {
	t.Parallel()
	const start, end, notText = "\x7b", "\x7c", "\x0a\x01\xff" // groups in field 15, and invalid UTF-8 in field 1
	of := (&mesos.TaskID{}).ProtoReflect().Descriptor()
	for rest, valid := range map[string]bool{
		start + end + start + end:  true,
		start + notText + end:      true,
		start + end + notText:      false,
		start + start + end + end:  false,
		start + "\x08\x00" + start: false,
	} {
		body := append(message(1), rest...)
		if _, err := Check(body, of); (err == nil) != valid {
			t.Errorf("%q: Check returns %v", rest, err)
		}
		if ShapeOf(of).Check(maxMessages, body) == nil {
			t.Errorf("%q: Shape.Check accepts a group", rest)
		}
	}
}

// Large calls are decoded one at a time, and 16 MiB of two-byte fields would keep the others waiting for a second.
func TestFieldsAreLimited(t *testing.T) {
	t.Parallel()
	for times, valid := range map[int]bool{maxFields: true, maxFields + 1: false} {
		if _, err := Check(bytes.Repeat(message(1), times), (&mesos.TaskID{}).ProtoReflect().Descriptor()); (err == nil) != valid {
			t.Errorf("%d fields: Check returns %v", times, err)
		}
	}
}
