package allocatorconv

import (
	"errors"
	"fmt"

	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/proto/convert"
	"github.com/mezzo-cluster/mezzo/sdk/proto/convert/resourceconv"
	"github.com/mezzo-cluster/mezzo/sdk/proto/handshake"
	allocatorv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/allocator/v1"
)

// sharingUpdateToProto encodes the updates about requests, use and lending.
func sharingUpdateToProto(out *allocatorv1.Update, u allocator.Update) {
	switch u := u.(type) {
	case allocator.Waiting:
		out.Update = &allocatorv1.Update_Waiting{Waiting: &allocatorv1.Waiting{
			FrameworkId: u.Framework, Requests: convert.List(u.Requests, requestToProto)}}
	case allocator.InUse:
		out.Update = &allocatorv1.Update_InUse{InUse: &allocatorv1.InUse{
			FrameworkId: u.Framework, AgentId: u.Agent, Resources: resourceconv.ToProto(u.Resources)}}
	case allocator.Borrowed:
		out.Update = &allocatorv1.Update_Borrowed{Borrowed: &allocatorv1.Borrowed{
			FrameworkId: u.Framework, AgentId: u.Agent, TaskId: u.Task, Resources: resourceconv.ToProto(u.Resources), Since: convert.TimeToProto(u.Since)}}
	case allocator.Returned:
		out.Update = &allocatorv1.Update_Returned{Returned: &allocatorv1.Returned{FrameworkId: u.Framework, AgentId: u.Agent, TaskId: u.Task}}
	case allocator.BorrowedOffer:
		out.Update = &allocatorv1.Update_BorrowedOffer{BorrowedOffer: &allocatorv1.BorrowedOffer{
			FrameworkId: u.Framework, AgentId: u.Agent, Resources: resourceconv.ToProto(u.Resources)}}
	case allocator.OfferSettled:
		out.Update = &allocatorv1.Update_OfferSettled{OfferSettled: &allocatorv1.OfferSettled{
			FrameworkId: u.Framework, AgentId: u.Agent, Resources: resourceconv.ToProto(u.Resources)}}
	case allocator.Noticed:
		out.Update = &allocatorv1.Update_Noticed{Noticed: noticeToProto(u.Notice)}
	default:
		panic(fmt.Sprintf("allocatorconv: unknown update type %T", u))
	}
}

// sharingUpdateFromProto decodes the updates about requests, use and lending.
func sharingUpdateFromProto(p *allocatorv1.Update) (allocator.Update, error) {
	switch u := p.GetUpdate().(type) {
	case *allocatorv1.Update_Waiting:
		requests, err := convert.TryList(u.Waiting.GetRequests(), requestFromProto)
		return allocator.Waiting{Framework: u.Waiting.GetFrameworkId(), Requests: requests}, err
	case *allocatorv1.Update_InUse:
		x := u.InUse
		r, err := resourceconv.FromProto(x.GetResources())
		return allocator.InUse{Framework: x.GetFrameworkId(), Agent: x.GetAgentId(), Resources: r}, err
	case *allocatorv1.Update_Borrowed:
		x := u.Borrowed
		r, err := resourceconv.FromProto(x.GetResources())
		return allocator.Borrowed{
			Framework: x.GetFrameworkId(), Agent: x.GetAgentId(), Task: x.GetTaskId(), Resources: r, Since: convert.TimeFromProto(x.GetSince()),
		}, err
	case *allocatorv1.Update_Returned:
		x := u.Returned
		return allocator.Returned{Framework: x.GetFrameworkId(), Agent: x.GetAgentId(), Task: x.GetTaskId()}, nil
	case *allocatorv1.Update_BorrowedOffer:
		x := u.BorrowedOffer
		r, err := resourceconv.FromProto(x.GetResources())
		return allocator.BorrowedOffer{Framework: x.GetFrameworkId(), Agent: x.GetAgentId(), Resources: r}, err
	case *allocatorv1.Update_OfferSettled:
		x := u.OfferSettled
		r, err := resourceconv.FromProto(x.GetResources())
		return allocator.OfferSettled{Framework: x.GetFrameworkId(), Agent: x.GetAgentId(), Resources: r}, err
	case *allocatorv1.Update_Noticed:
		n, err := noticeFromProto(u.Noticed)
		return allocator.Noticed{Notice: n}, err
	default:
		return nil, nil //nolint:nilnil // documented at UpdateFromProto
	}
}

func requestToProto(r allocator.Request) *allocatorv1.Request {
	return &allocatorv1.Request{Role: r.Role, Pieces: convert.List(r.Pieces, pieceToProto), Since: convert.TimeToProto(r.Since)}
}

func requestFromProto(p *allocatorv1.Request) (allocator.Request, error) {
	pieces, err := convert.TryList(p.GetPieces(), pieceFromProto)
	if err != nil {
		return allocator.Request{}, fmt.Errorf("request in role %q: %w", p.GetRole(), err)
	}
	return allocator.Request{Role: p.GetRole(), Pieces: pieces, Since: convert.TimeFromProto(p.GetSince())}, nil
}

func pieceToProto(p allocator.Piece) *allocatorv1.Piece {
	count := uint32(p.Count) //nolint:gosec // a REQUEST call can't list enough tasks to overflow a uint32
	return &allocatorv1.Piece{AgentId: p.Agent, Amounts: resourceconv.QuantitiesToProto(p.Amounts), Count: count}
}

func pieceFromProto(p *allocatorv1.Piece) (allocator.Piece, error) {
	amounts, err := resourceconv.QuantitiesFromProto(p.GetAmounts())
	return allocator.Piece{Agent: p.GetAgentId(), Amounts: amounts, Count: max(int(p.GetCount()), 1)}, err
}

func noticeToProto(n allocator.Notice) *allocatorv1.Notice {
	return &allocatorv1.Notice{
		FrameworkId: n.Framework, AgentId: n.Agent, Resources: resourceconv.ToProto(n.Resources),
		Deadline: convert.TimeToProto(n.Deadline), TaskIds: n.Tasks, Owner: n.Owner,
	}
}

func noticeFromProto(p *allocatorv1.Notice) (allocator.Notice, error) {
	r, err := resourceconv.FromProto(p.GetResources())
	if err != nil {
		return allocator.Notice{}, fmt.Errorf("notice for framework %q on agent %q: %w", p.GetFrameworkId(), p.GetAgentId(), err)
	}
	return allocator.Notice{
		Framework: p.GetFrameworkId(), Agent: p.GetAgentId(), Resources: r,
		Deadline: convert.TimeFromProto(p.GetDeadline()), Tasks: p.GetTaskIds(), Owner: p.GetOwner(),
	}, nil
}

// NoticesFromProto decodes and validates notices.
func NoticesFromProto(p *allocatorv1.Notices) ([]allocator.Notice, error) {
	if n := len(p.GetNotices()); n > handshake.MaxBatch {
		return nil, fmt.Errorf("a message has %d notices, more than %d", n, handshake.MaxBatch)
	}
	for _, n := range p.GetNotices() {
		switch {
		case n.GetFrameworkId() == "" || n.GetAgentId() == "":
			return nil, errors.New("a notice has no framework or no agent")
		case len(n.GetTaskIds()) > 0 && !n.GetDeadline().IsValid():
			return nil, errors.New("a notice has tasks, but no deadline")
		}
	}
	return convert.TryList(p.GetNotices(), noticeFromProto)
}
