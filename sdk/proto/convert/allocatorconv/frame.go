package allocatorconv

import (
	"iter"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/proto/convert/resourceconv"
	"github.com/mezzo-cluster/mezzo/sdk/proto/handshake"
	allocatorv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/allocator/v1"
)

// Frame is an encoded RunRequest or RunResponse.
type Frame struct{ data []byte }

// headroom is the space that a frame reserves for the tag and length of the message's only field.
const headroom = 1 + 5

// newFrame returns a buffer for the frame's content.
func newFrame(size int) []byte { return make([]byte, headroom, headroom+size) }

// closeFrame writes the field's tag and length in front of the content.
func closeFrame(b []byte, number protowire.Number) Frame {
	n := uint64(len(b) - headroom)
	start := headroom - 1 - protowire.SizeVarint(n)
	protowire.AppendVarint(protowire.AppendTag(b[start:start], number, protowire.BytesType), n)
	return Frame{b[start:]}
}

// Field numbers of RunRequest and RunResponse.
const (
	fieldSnapshot = 1
	fieldUpdates  = 2
	fieldAnswers  = 3

	fieldAllocations     = 1
	fieldProgress        = 3
	fieldSnapshotRequest = 4
	fieldRescissions     = 5
	fieldNotices         = 6
)

// SnapshotFrames splits a snapshot into frames of at most maxBytes. An update that is larger gets a frame
// of its own. There is at least one frame.
func SnapshotFrames(s allocator.Snapshot, maxBytes int) iter.Seq[Frame] {
	return func(yield func(Frame) bool) {
		size := min(maxBytes, 512+256*len(s.Updates))
		begin := func(first bool) []byte {
			b := resourceconv.AppendVarint(newFrame(size), 1, s.Sequence)
			return resourceconv.AppendBool(b, 2, first)
		}
		b := begin(true)
		empty := len(b)
		for u := range encodeEach(4, s.Updates) {
			if len(b)+len(u)+lastSize > maxBytes && len(b) > empty {
				if !yield(closeFrame(b, fieldSnapshot)) {
					return
				}
				b = begin(false)
				empty = len(b)
			}
			b = append(b, u...)
		}
		yield(closeFrame(resourceconv.AppendBool(b, 3, true), fieldSnapshot))
	}
}

// lastSize is the size of the field that marks the last chunk.
const lastSize = 2

// UpdatesFrames encodes updates in at least one frame. The last has the given sequence. The others repeat the one
// before, because they may end in the middle of an update.
func UpdatesFrames(before, sequence uint64, updates []allocator.Update) iter.Seq[Frame] {
	return func(yield func(Frame) bool) {
		b, n := newFrame(64+256*len(updates)), 0
		for u := range encodeEach(2, updates) {
			if len(b) > pageSize || n == handshake.MaxBatch {
				if !yield(closeFrame(resourceconv.AppendVarint(b, 1, before), fieldUpdates)) {
					return
				}
				b, n = newFrame(len(u)), 0
			}
			b, n = append(b, u...), n+1
		}
		yield(closeFrame(resourceconv.AppendVarint(b, 1, sequence), fieldUpdates))
	}
}

// maxRefusal limits the reason in an answer, in bytes. Reasons can quote resources.
const maxRefusal = 1000

// AnswersFrame encodes answers.
func AnswersFrame(answers []allocator.Answer) Frame {
	b := newFrame(64 * len(answers))
	for _, a := range answers {
		var at int
		b, at = resourceconv.BeginField(b, 1)
		b = resourceconv.AppendVarint(b, 1, a.ID)
		if a.Accepted() {
			b = appendText(b, 2, a.OfferID)
		} else {
			b = appendText(b, 3, strings.ToValidUTF8(a.Refused[:min(len(a.Refused), maxRefusal)], "?"))
		}
		b = resourceconv.EndField(b, at)
	}
	return closeFrame(b, fieldAnswers)
}

// appendText appends a string field even if it's empty, as needed in a oneof.
func appendText(b []byte, number protowire.Number, s string) []byte {
	return protowire.AppendString(protowire.AppendTag(b, number, protowire.BytesType), s)
}

// AllocationsFrame encodes as many allocations as fit into a frame, and returns the others.
func AllocationsFrame(allocations []allocator.Allocation) (_ Frame, rest []allocator.Allocation) {
	b := newFrame(192 * len(allocations))
	for rest = allocations; len(rest) > 0 && len(b) < pageSize; rest = rest[1:] {
		a := &rest[0]
		var at int
		b, at = resourceconv.BeginField(b, 1)
		b = resourceconv.AppendVarint(b, 1, a.ID)
		b = resourceconv.AppendString(b, 2, a.Framework)
		b = resourceconv.AppendString(b, 3, a.Role)
		b = resourceconv.AppendString(b, 4, a.Agent)
		if a.Borrowed {
			b = resourceconv.AppendField(b, 6, a.Resources)
		} else {
			b = resourceconv.AppendField(b, 5, a.Resources)
		}
		b = resourceconv.EndField(b, at)
	}
	return closeFrame(b, fieldAllocations), rest
}

// RescissionsFrame encodes requests to rescind offers.
func RescissionsFrame(rescissions []allocator.Rescission) Frame {
	m := &allocatorv1.Rescissions{}
	for _, r := range rescissions {
		m.Rescissions = append(m.Rescissions, &allocatorv1.Rescission{FrameworkId: r.Framework, AgentId: r.Agent})
	}
	return messageFrame(fieldRescissions, m)
}

// NoticesFrame encodes as many notices as fit into a frame, and returns the others.
func NoticesFrame(notices []allocator.Notice) (_ Frame, rest []allocator.Notice) {
	b := newFrame(256 * len(notices))
	for rest = notices; len(rest) > 0 && len(b) < pageSize; rest = rest[1:] {
		b = appendMessage(b, 1, noticeToProto(rest[0]))
	}
	return closeFrame(b, fieldNotices), rest
}

// ProgressFrame encodes the number of the last update that has been considered.
func ProgressFrame(sequence uint64) Frame {
	return messageFrame(fieldProgress, &allocatorv1.Progress{Sequence: sequence})
}

// SnapshotRequestFrame encodes a request for a snapshot.
func SnapshotRequestFrame(reason string) Frame {
	return messageFrame(fieldSnapshotRequest, &allocatorv1.SnapshotRequest{Reason: reason})
}

func messageFrame(number protowire.Number, m proto.Message) Frame {
	b, err := proto.MarshalOptions{}.MarshalAppend(newFrame(proto.Size(m)), m)
	if err != nil { // text that isn't UTF-8; send the message without content
		b = newFrame(0)
	}
	return closeFrame(b, number)
}

// appendUpdate appends an Update as a field. It has its own code for updates that are frequent in large
// clusters, and leaves the others to the generated code.
func appendUpdate(b []byte, number protowire.Number, u allocator.Update) []byte {
	b, at := resourceconv.BeginField(b, number)
	switch u := u.(type) {
	case allocator.AgentAdded:
		b = appendAgentAdded(b, u)
	case allocator.AgentChanged:
		var x int
		b, x = resourceconv.BeginField(b, 2)
		b = appendAgent(b, 1, &u.Agent)
		b = resourceconv.EndField(resourceconv.AppendBool(b, 2, u.ClearFilters), x)
	case allocator.Allocated:
		b = appendHeld(b, 8, u.Framework, u.Agent, allocator.Recovered{Resources: u.Resources})
	case allocator.Recovered:
		b = appendHeld(b, 9, u.Framework, u.Agent, u)
	case allocator.InUse:
		b = appendHeld(b, 17, u.Framework, u.Agent, allocator.Recovered{Resources: u.Resources})
	default:
		out, err := proto.MarshalOptions{}.MarshalAppend(b, UpdateToProto(u))
		if err == nil { // otherwise it has text that isn't UTF-8; the update stays empty, and is ignored
			b = out
		}
	}
	return resourceconv.EndField(b, at)
}

func appendAgentAdded(b []byte, u allocator.AgentAdded) []byte {
	b, x := resourceconv.BeginField(b, 1)
	b = appendAgent(b, 1, &u.Agent)
	for i := range u.Uses {
		var at int
		b, at = resourceconv.BeginField(b, 2)
		b = resourceconv.AppendString(b, 1, u.Uses[i].Framework)
		b = resourceconv.AppendField(b, 2, u.Uses[i].Resources)
		b = resourceconv.EndField(b, at)
	}
	return resourceconv.EndField(b, x)
}

func appendAgent(b []byte, number protowire.Number, a *allocator.Agent) []byte {
	b, at := resourceconv.BeginField(b, number)
	b = resourceconv.AppendString(b, 1, a.ID)
	b = resourceconv.AppendString(b, 2, a.Hostname)
	b = resourceconv.AppendString(b, 3, a.Region)
	b = resourceconv.AppendString(b, 4, a.Zone)
	b = resourceconv.AppendBool(b, 5, a.Remote)
	for _, p := range resourceconv.AttributesToProto(a.Attributes) {
		b = appendMessage(b, 6, p)
	}
	var x int
	b, x = resourceconv.BeginField(b, 7)
	b = resourceconv.AppendBool(b, 1, a.Capabilities.MultiRole)
	b = resourceconv.AppendBool(b, 2, a.Capabilities.HierarchicalRole)
	b = resourceconv.AppendBool(b, 3, a.Capabilities.ReservationRefinement)
	b = resourceconv.EndField(b, x)
	b = resourceconv.AppendField(b, 8, a.Total)
	b = resourceconv.AppendBool(b, 9, a.Active)
	if a.Unavailability != nil {
		b = appendMessage(b, 10, unavailabilityToProto(a.Unavailability))
	}
	if !a.Converting.IsEmpty() {
		b = resourceconv.AppendField(b, 11, a.Converting)
	}
	return resourceconv.EndField(b, at)
}

func appendMessage(b []byte, number protowire.Number, m proto.Message) []byte {
	b, at := resourceconv.BeginField(b, number)
	if out, err := (proto.MarshalOptions{}).MarshalAppend(b, m); err == nil {
		b = out
	}
	return resourceconv.EndField(b, at)
}

// appendHeld appends an Allocated, a Recovered or an InUse, whose fields have the same numbers.
func appendHeld(b []byte, number protowire.Number, framework, agent string, u allocator.Recovered) []byte {
	b, at := resourceconv.BeginField(b, number)
	b = resourceconv.AppendString(b, 1, framework)
	b = resourceconv.AppendString(b, 2, agent)
	b = resourceconv.AppendField(b, 3, u.Resources)
	if u.Filter != nil {
		b = appendMessage(b, 4, filterToProto(u.Filter))
	}
	b = resourceconv.AppendVarint(b, 5, uint64(u.Offered)) //nolint:gosec // that's how an int64 is encoded
	return resourceconv.EndField(b, at)
}
