package master

import (
	"bytes"
	"sync"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/internal/encoding/protofield"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// After a failover, the agents report all tasks of the cluster at once. The master keeps those in encoded form, so it checks them
// in that form, and decodes only what it needs.

var (
	taskShape   = sync.OnceValue(func() *protofield.Shape { return protofield.ShapeOf((&mesos.TaskInfo{}).ProtoReflect().Descriptor()) })
	statusShape = sync.OnceValue(func() *protofield.Shape { return protofield.ShapeOf((&mesos.TaskStatus{}).ProtoReflect().Descriptor()) })
)

// idIn returns the text of an encoded TaskID or the like.
func idIn(message []byte) []byte { return protofield.Find(message, 1) }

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
	for f := protofield.Scan(data); f.Next(); {
		switch {
		case f.Type != protofield.BytesType:
		case f.Number == taskID:
			s.task = string(idIn(f.Bytes()))
		case f.Number == agentID && s.agent != string(idIn(f.Bytes())):
			s.agent = string(idIn(f.Bytes()))
		case f.Number == resources:
			encoded = append(encoded, f.Whole...)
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
	var previous protofield.Number
	for f := protofield.Scan(data); f.Next(); {
		switch {
		case f.Number <= previous, !statusShape().Has(f.Number, f.Type), len(short)+len(f.Whole) > maxStatuses:
			return nil, false
		case f.Number == state:
			short = protofield.AppendVarint(short, state, uint64(int32(f.Varint()))) //nolint:gosec // as a decoder does
		case f.Number == taskID, f.Number == content, f.Number == agentID:
		case f.Number == executorID && string(idIn(f.Bytes())) == task:
		default:
			short = append(short, f.Whole...)
		}
		previous = f.Number
	}
	return short, true
}
