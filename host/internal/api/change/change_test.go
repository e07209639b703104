package change

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/host/internal/master"
)

// busyMaster is a state machine that queues events but never processes them.
type busyMaster struct{ events chan master.Event }

func (m busyMaster) State() *master.State { return nil }

func (m busyMaster) Enqueue(_ context.Context, e master.Event) error {
	m.events <- e
	return nil
}

// A principal's changes don't pile up in front of a slow allocator, and an allocator that hangs doesn't block them forever.
func TestOnePrincipalHasFewChangesAtTheAllocator(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		queue, replies := busyMaster{make(chan master.Event, 200)}, NewReplies()
		sender := NewSender(queue, auth.NewAuditor(slog.New(slog.DiscardHandler)), replies, func(ctx context.Context) { <-ctx.Done() })
		send := func(offers bool) {
			go func() {
				_ = sender.Send(t.Context(), Change{
					Who: auth.Principal{Name: "greedy"}, Authorize: func(context.Context) (d Decision, err error) { return d, nil }, Offers: offers,
					Event: func(id master.ReplyID) master.Event {
						replies.Reply(master.Reply{ID: id})
						return master.Subscribe{}
					},
				})
			}()
			synctest.Wait()
		}
		for range 3 * maxOffering {
			send(true)
		}
		if n := len(queue.events); n != maxOffering {
			t.Errorf("the allocator has %d changes, want %d", n, maxOffering)
		}
		send(false)
		if n := len(queue.events); n != maxOffering+1 {
			t.Error("a change that the allocator needn't consider has to wait")
		}
		time.Sleep(maxConsidering)
		synctest.Wait()
		if n := len(queue.events); n != 2*maxOffering+1 {
			t.Errorf("%d changes were made after the allocator has hung for %v, want %d", n, maxConsidering, 2*maxOffering+1)
		}
		time.Sleep(2 * maxConsidering) // let all goroutines end, as synctest requires
	})
}

// A slow allocator's backlog stays bounded, no matter how long a principal keeps sending changes.
func TestSlowAllocatorKeepsUp(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const each = 200 * time.Millisecond
		queue, replies := busyMaster{make(chan master.Event, 1000)}, NewReplies()
		idle := time.Now() // when the allocator will have considered all changes
		until := make(chan time.Time, 1)
		sender := NewSender(queue, auth.NewAuditor(slog.New(slog.DiscardHandler)), replies, func(ctx context.Context) {
			select {
			case <-ctx.Done():
			case <-time.After(time.Until(<-until)):
			}
		})
		for range 300 {
			err := sender.Send(t.Context(), Change{
				Who: auth.Principal{Name: "greedy"}, Authorize: func(context.Context) (d Decision, err error) { return d, nil }, Offers: true,
				Event: func(id master.ReplyID) master.Event {
					replies.Reply(master.Reply{ID: id})
					idle = idle.Add(each)
					until <- idle
					return master.Subscribe{}
				},
			})
			if err != nil {
				t.Fatal(err)
			}
		}
		if behind := time.Until(idle); behind > maxOffering*each {
			t.Errorf("the allocator is %v behind, want at most %v", behind, maxOffering*each)
		}
		time.Sleep(maxConsidering) // let all goroutines end, as synctest requires
	})
}
