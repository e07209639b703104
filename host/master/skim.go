package master

import (
	"bytes"
	"iter"
	"sync"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/mezzo-cluster/mezzo/host/link/linkv1"
	"github.com/mezzo-cluster/mezzo/host/wirecheck"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// After a failover, the agents report all tasks of the cluster at once. The master keeps those in encoded form, so it checks them
// in that form, and decodes only what it needs.

var (
	taskShape   = sync.OnceValue(func() *wirecheck.Shape { return wirecheck.ShapeOf((&mesos.TaskInfo{}).ProtoReflect().Descriptor()) })
	statusShape = sync.OnceValue(func() *wirecheck.Shape { return wirecheck.ShapeOf((&mesos.TaskStatus{}).ProtoReflect().Descriptor()) })
)

// wireField is a field of an encoded message.
type wireField struct {
	number protowire.Number
	kind   protowire.Type
	// whole includes the tag.
	whole, value []byte
}

// fieldsOf yields the fields of a valid message.
func fieldsOf(data []byte) iter.Seq[wireField] {
	return func(yield func(wireField) bool) {
		for len(data) > 0 {
			number, kind, tag := protowire.ConsumeTag(data)
			end := tag + protowire.ConsumeFieldValue(number, kind, data[tag:])
			if !yield(wireField{number, kind, data[:end], data[tag:end]}) {
				return
			}
			data = data[end:]
		}
	}
}

// contentsOf yields the number and content of each string, bytes or message field in a valid encoded message.
func contentsOf(data []byte) iter.Seq2[protowire.Number, []byte] {
	return func(yield func(protowire.Number, []byte) bool) {
		for f := range fieldsOf(data) {
			if content, _ := protowire.ConsumeBytes(f.value); f.kind == protowire.BytesType && !yield(f.number, content) {
				return
			}
		}
	}
}

// id returns the text in a field with a TaskID or the like.
func (f wireField) id() (text []byte) {
	message, _ := protowire.ConsumeBytes(f.value)
	for inner := range fieldsOf(message) {
		if inner.number == 1 && inner.kind == protowire.BytesType {
			text, _ = protowire.ConsumeBytes(inner.value)
		}
	}
	return text
}

// skimmer reads one TaskInfo after the other.
type skimmer struct {
	// These are from the last one.
	task, agent string
	resources   resource.Resources

	// encoded is the encoded form of resources. The next task often has the same ones.
	encoded, spare []byte
}

// skim reads a TaskInfo. It returns an error if decodeReported would.
func (s *skimmer) skim(data []byte) error {
	const taskID, agentID, resources = 2, 3, 4 // the numbers of the fields
	if err := taskShape().Check(linkv1.MaxParts, data); err != nil {
		return err
	}
	encoded := s.spare[:0]
	for f := range fieldsOf(data) {
		switch {
		case f.kind != protowire.BytesType:
		case f.number == taskID:
			s.task = string(f.id())
		case f.number == agentID && s.agent != string(f.id()):
			s.agent = string(f.id())
		case f.number == resources:
			encoded = append(encoded, f.whole...)
		}
	}
	if !bytes.Equal(encoded, s.encoded) {
		info := &mesos.TaskInfo{}
		mustDecode(encoded, info)
		s.resources = readUsed(info.GetResources())
	}
	s.encoded, s.spare = encoded, s.encoded
	return nil
}

// appendReported is like appendStatus for a status from an agent. It ignores invalid ones.
func (t *Task) appendReported(data []byte) {
	if statusShape().Check(maxStatusParts, data) != nil {
		return
	}
	if short, ok := shortEncoded(make([]byte, 0, 512), data, t.ID); ok {
		t.appendShort(short, maxStatuses)
		return
	}
	s := &mesos.TaskStatus{}
	mustDecode(data, s)
	t.appendStatus(s)
}

// shortEncoded appends what appendStatus keeps of a valid status. It returns false if that is too long, or the status isn't
// encoded in the usual way.
func shortEncoded(short, data []byte, task string) (_ []byte, ok bool) {
	const taskID, state, content, agentID, executorID = 1, 2, 3, 5, 7 // the numbers of the fields
	var previous protowire.Number
	for f := range fieldsOf(data) {
		switch {
		case f.number <= previous, !statusShape().Has(f.number, f.kind), len(short)+len(f.whole) > maxStatuses:
			return nil, false
		case f.number == state:
			n, _ := protowire.ConsumeVarint(f.value)
			short = protowire.AppendVarint(protowire.AppendTag(short, state, protowire.VarintType), uint64(int32(n))) //nolint:gosec // as a decoder does
		case f.number == taskID, f.number == content, f.number == agentID:
		case f.number == executorID && string(f.id()) == task:
		default:
			short = append(short, f.whole...)
		}
		previous = f.number
	}
	return short, true
}
