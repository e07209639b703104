package serve

import (
	"context"
	"log/slog"
	"testing"

	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/proto/convert/allocatorconv"
)

// noticer is an allocator.Lender whose TakeBack always returns one notice.
type noticer struct{ allocator.Allocator }

func (noticer) Reset()                               {}
func (noticer) Update(allocator.UpdateRequest) error { return nil }
func (noticer) TakeBack(context.Context, allocator.TakeBackRequest) ([]allocator.Notice, error) {
	return []allocator.Notice{{Framework: "f", Agent: "a", Tasks: []string{"t"}}}, nil
}

// A notice and a snapshot can cross on the stream, so the snapshot may lack the notice. The loop must ask for another
// snapshot, which the host makes after it has received the notice.
func TestSnapshotThatCrossesNoticesIsRepeated(t *testing.T) {
	t.Parallel()
	out := make(chan *outgoing, 10)
	l := &loop{allocator: noticer{}, out: out, log: slog.New(slog.DiscardHandler)}
	snapshot := func() {
		chunk := received{Request: allocatorconv.Request{Kind: allocatorconv.SnapshotRequestChunk, First: true, Last: true}}
		if _, err := l.take(t.Context(), chunk, true); err != nil {
			t.Fatal(err)
		}
	}
	snapshot()
	if err := l.takeBack(t.Context()); err != nil || len((<-out).notices) != 1 {
		t.Fatalf("no notice was sent: %v", err)
	}
	if snapshot(); l.ready || len(out) != 1 || (<-out).lost == "" {
		t.Fatal("the loop trusts a snapshot that may lack its notice")
	}
	if snapshot(); !l.ready || len(out) > 0 {
		t.Fatal("the loop doesn't trust the snapshot that it has requested")
	}
}
