package serve_test

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/document"
	"github.com/mezzo-cluster/mezzo/sdk/proto/convert/documentconv"
	allocatorv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/allocator/v1"
)

// lender is a test allocator that extends the follower type. It marks its allocations as borrowed. After its documents
// change, it returns one notice to take resources back.
type lender struct {
	follower
	changed atomic.Bool
}

func newLender(context.Context, sdk.Host, struct{}) (*lender, error) { return &lender{}, nil }

func (l *lender) UpdateDocuments(context.Context, document.Update) error {
	l.changed.Store(true)
	return nil
}

func (l *lender) Update(r allocator.UpdateRequest) error {
	err := l.follower.Update(r)
	for _, u := range r.Updates {
		if offer, ok := u.(allocator.BorrowedOffer); ok {
			l.seen = append(l.seen, "borrowed offer "+offer.Agent)
		}
	}
	return err
}

func (l *lender) Allocate(ctx context.Context, r allocator.AllocateRequest) ([]allocator.Allocation, time.Time, error) {
	proposed, next, err := l.follower.Allocate(ctx, r)
	for i := range proposed {
		proposed[i].Borrowed = true
	}
	return proposed, next, err
}

func (l *lender) TakeBack(_ context.Context, r allocator.TakeBackRequest) ([]allocator.Notice, error) {
	if !l.changed.Swap(false) {
		return nil, nil
	}
	return []allocator.Notice{{Framework: "f", Agent: "a0000", Deadline: r.Now, Tasks: []string{"t"}}}, nil
}

func (*lender) Usage(allocator.UsageRequest) (allocator.Usage, error) {
	return allocator.Usage{}, allocator.ErrNoUsage
}

// An allocator must act on new terms even if nothing happens in the cluster.
func TestDocumentsWakeTheAllocator(t *testing.T) {
	t.Parallel()
	p := startConfigured(t, "lender", `{}`)
	h := runAllocator(t, p)
	h.snapshot(agents(t, 1)...)
	h.untilProgress()
	if err := documentconv.SendUpdate(t.Context(), p, document.Update{Complete: true}, document.Rights{}); err != nil {
		t.Fatal(err)
	}
	r, err := h.stream.Recv()
	if notices := r.GetNotices().GetNotices(); err != nil || len(notices) != 1 || notices[0].GetAgentId() != "a0000" {
		t.Errorf("got %v, %v, want a notice", r, err)
	}
}

func TestBorrowedProposalAcceptedAfterSnapshot(t *testing.T) {
	t.Parallel()
	h := runAllocator(t, startConfigured(t, "lender", `{}`))
	h.snapshot(agents(t, 1)...)
	if proposed := h.untilProgress(); len(proposed) != 1 || !proposed[0].Borrowed {
		t.Fatalf("got %+v, want one borrowed proposal", proposed)
	}
	h.snapshot()
	h.answer(allocator.Answer{ID: 1, OfferID: "o1"})
	h.update(allocator.Requested{})
	h.untilProgress()
	want := []string{"reset", "reset", "allocated f a0000 cpus(allocated: dev):1", "borrowed offer a0000"}
	if got := h.seen(); !slices.Equal(got, want) {
		t.Errorf("got calls %q, want %q", got, want)
	}
}

func TestReportsAreOptional(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"follower", "lender"} {
		h := runAllocator(t, startConfigured(t, name, `{}`))
		h.snapshot()
		h.untilProgress()
		_, shares := h.reports.Shares(t.Context(), &allocatorv1.SharesRequest{})
		_, usage := h.reports.Usage(t.Context(), &allocatorv1.UsageRequest{})
		if status.Code(shares) != codes.Unimplemented || status.Code(usage) != codes.Unimplemented {
			t.Errorf("%s: got errors %v and %v, want Unimplemented", name, shares, usage)
		}
	}
}
