package allocatorconv

import (
	"errors"
	"fmt"

	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/proto/convert"
	"github.com/mezzo-cluster/mezzo/sdk/proto/handshake"
	allocatorv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/allocator/v1"
)

// atLeastOne decodes the count of a piece.
func atLeastOne(count uint32) int { return max(int(count), 1) }

func noticedToProto(u allocator.Noticed) *allocatorv1.Notice { return noticeToProto(u.Notice) }

func noticedFromProto(p *allocatorv1.Notice) (allocator.Noticed, error) {
	n, err := noticeFromProto(p)
	return allocator.Noticed{Notice: n}, err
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
	all, err := convert.TryList(p.GetNotices(), noticeFromProto)
	if err != nil {
		return nil, fmt.Errorf("notice for %w", err)
	}
	return all, nil
}
