package allocatorconv

import (
	"cmp"
	"errors"
	"fmt"
	"iter"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/proto/convert"
	"github.com/mezzo-cluster/mezzo/sdk/proto/convert/resourceconv"
	"github.com/mezzo-cluster/mezzo/sdk/proto/handshake"
	allocatorv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/allocator/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// Chunks splits a snapshot into messages of at most maxBytes. An update that is larger gets a chunk of its
// own. There is at least one chunk.
func Chunks(s allocator.Snapshot, maxBytes int) iter.Seq[*allocatorv1.SnapshotChunk] {
	return func(yield func(*allocatorv1.SnapshotChunk) bool) {
		chunk := &allocatorv1.SnapshotChunk{Sequence: s.Sequence, First: true}
		size := 0
		for _, u := range s.Updates {
			p := UpdateToProto(u)
			n := proto.Size(p) + 8 // with tag and length
			if size > 0 && size+n > maxBytes-64 {
				if !yield(chunk) {
					return
				}
				chunk, size = &allocatorv1.SnapshotChunk{Sequence: s.Sequence}, 0
			}
			chunk.Updates = append(chunk.Updates, p)
			size += n
		}
		chunk.Last = true
		yield(chunk)
	}
}

// AnswerToProto encodes an answer.
func AnswerToProto(a allocator.Answer) *allocatorv1.Answer {
	out := &allocatorv1.Answer{Id: a.ID}
	if a.Accepted() {
		out.Outcome = &allocatorv1.Answer_OfferId{OfferId: a.OfferID}
	} else {
		out.Outcome = &allocatorv1.Answer_Refused{Refused: a.Refused}
	}
	return out
}

// AnswerFromProto decodes an answer. An answer without an outcome is a refusal.
func AnswerFromProto(p *allocatorv1.Answer) allocator.Answer {
	out := allocator.Answer{ID: p.GetId(), OfferID: p.GetOfferId(), Refused: p.GetRefused()}
	if _, accepted := p.GetOutcome().(*allocatorv1.Answer_OfferId); !accepted && out.Refused == "" {
		out.Refused = "refused"
	}
	return out
}

// AllocationToProto encodes an allocation.
func AllocationToProto(a *allocator.Allocation) *allocatorv1.Allocation {
	out := &allocatorv1.Allocation{Id: a.ID, FrameworkId: a.Framework, Role: a.Role, AgentId: a.Agent}
	if a.Borrowed {
		out.Borrowed = resourceconv.ToProto(a.Resources)
	} else {
		out.Resources = resourceconv.ToProto(a.Resources)
	}
	return out
}

// AllocationFromProto decodes and validates an allocation.
func AllocationFromProto(p *allocatorv1.Allocation) (allocator.Allocation, error) {
	r, err := resourceconv.FromProto(cmp.Or(p.GetBorrowed(), p.GetResources()))
	if err != nil {
		return allocator.Allocation{}, fmt.Errorf("allocation %d: %w", p.GetId(), err)
	}
	a := allocator.Allocation{ID: p.GetId(), Framework: p.GetFrameworkId(), Role: p.GetRole(), Agent: p.GetAgentId(), Resources: r}
	a.Borrowed = p.GetBorrowed() != nil
	return a, checkAllocation(&a)
}

// checkAllocation checks that an allocation is complete.
func checkAllocation(a *allocator.Allocation) error {
	switch {
	case a.Framework == "" || a.Agent == "":
		return fmt.Errorf("allocation %d has no framework or no agent", a.ID)
	case a.Resources.IsEmpty():
		return fmt.Errorf("allocation %d has no resources", a.ID)
	}
	if err := resource.ValidateRole(a.Role); err != nil {
		return fmt.Errorf("allocation %d: %w", a.ID, err)
	}
	return nil
}

// RescissionsFromProto decodes and validates requests to rescind offers.
func RescissionsFromProto(p *allocatorv1.Rescissions) ([]allocator.Rescission, error) {
	if n := len(p.GetRescissions()); n > handshake.MaxBatch {
		return nil, fmt.Errorf("a message has %d rescissions, more than %d", n, handshake.MaxBatch)
	}
	var out []allocator.Rescission
	for _, r := range p.GetRescissions() {
		if r.GetFrameworkId() == "" || r.GetAgentId() == "" {
			return nil, errors.New("a rescission has no framework or no agent")
		}
		out = append(out, allocator.Rescission{Framework: r.GetFrameworkId(), Agent: r.GetAgentId()})
	}
	return out, nil
}

// ExplanationToProto encodes an explanation.
func ExplanationToProto(e allocator.Explanation) *allocatorv1.ExplainResponse {
	out := &allocatorv1.ExplainResponse{}
	for _, r := range e.Reasons {
		out.Reasons = append(out.Reasons, &allocatorv1.Reason{
			Code: string(r.Code), Role: r.Role, AgentId: r.Agent, Agents: uint32(max(r.Agents, 0)), //nolint:gosec // there are fewer agents than that
			Until: convert.TimeToProto(r.Until), Text: r.Text, ExampleAgentIds: r.Examples,
		})
	}
	return out
}

// ExplanationFromProto decodes an explanation for the framework.
func ExplanationFromProto(framework string, p *allocatorv1.ExplainResponse) allocator.Explanation {
	out := allocator.Explanation{Framework: framework}
	for _, r := range p.GetReasons() {
		out.Reasons = append(out.Reasons, allocator.Reason{
			Code: allocator.ReasonCode(r.GetCode()), Role: r.GetRole(), Agent: r.GetAgentId(), Agents: int(r.GetAgents()),
			Until: convert.TimeFromProto(r.GetUntil()), Text: r.GetText(), Examples: r.GetExampleAgentIds(),
		})
	}
	return out
}
