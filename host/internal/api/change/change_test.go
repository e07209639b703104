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

// busyMaster is a state machine that never gets to its events.
type busyMaster struct{ events chan master.Event }

func (m busyMaster) State() *master.State { return nil }

func (m busyMaster) Enqueue(_ context.Context, e master.Event) error {
	m.events <- e
	return nil
}

// However many changes one principal sends at a time, those of others don't wait behind all of them.
func TestOnePrincipalHasFewChangesInTheQueue(t *testing.T) {
	t.Parallel()
	for name, onStream := range map[string]bool{"with a reply": false, "on a stream": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithCancel(t.Context())
				queue := busyMaster{make(chan master.Event, 200)}
				sender := NewSender(queue, auth.NewAuditor(slog.New(slog.DiscardHandler)), NewReplies(), nil)
				defer func() { cancel(); synctest.Wait(); sender.replies.Abandon() }()
				var replied []func()
				send := func(who string) {
					c := Change{
						Who: auth.Principal{Name: who}, Authorize: func(context.Context) (d Decision, err error) { return d, nil },
						Event: func(master.ReplyID) master.Event { return master.Subscribe{Principal: who} },
					}
					if onStream {
						c.OnStream = func(f func()) { replied = append(replied, f) }
					}
					go func() { _ = sender.Send(ctx, c) }()
					synctest.Wait()
				}
				for range 100 {
					send("greedy")
				}
				if n := len(queue.events); n != maxWorking {
					t.Errorf("%d changes are in the queue, want %d", n, maxWorking)
				}
				send("modest")
				if n := len(queue.events); n != maxWorking+1 {
					t.Error("another principal has to wait")
				}
				if onStream {
					replied[0]()
					synctest.Wait()
					if n := len(queue.events); n != maxWorking+2 {
						t.Error("the next change waits although one has been answered")
					}
				}
			})
		})
	}
}

// A principal's changes don't pile up in front of a slow allocator, and a hanging one doesn't stop them for good.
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
		for range 3 * maxWorking {
			send(true)
		}
		if n := len(queue.events); n != maxWorking {
			t.Errorf("the allocator has %d changes, want %d", n, maxWorking)
		}
		send(false)
		if n := len(queue.events); n != maxWorking+1 {
			t.Error("a change that the allocator needn't consider has to wait")
		}
		time.Sleep(maxConsidering)
		synctest.Wait()
		if n := len(queue.events); n != 2*maxWorking+1 {
			t.Errorf("%d changes were made after the allocator has hung for %v, want %d", n, maxConsidering, 2*maxWorking+1)
		}
		time.Sleep(2 * maxConsidering) // all goroutines must end
	})
}

// An allocator that is slow, but works, falls no further behind however long a principal keeps sending changes.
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
		if behind := time.Until(idle); behind > maxWorking*each {
			t.Errorf("the allocator is %v behind, want at most %v", behind, maxWorking*each)
		}
		time.Sleep(maxConsidering) // all goroutines must end
	})
}

// A client can't put more changes into the queue by hanging up.
func TestChangesCountAfterHangup(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		queue, replies := busyMaster{make(chan master.Event, 200)}, NewReplies()
		defer replies.Abandon()
		sender := NewSender(queue, auth.NewAuditor(slog.New(slog.DiscardHandler)), replies, nil)
		for range 2 * maxWorking {
			ctx, hangUp := context.WithCancel(t.Context())
			go func() {
				_ = sender.Send(ctx, Change{
					Who: auth.Principal{Name: "greedy"}, Authorize: func(context.Context) (d Decision, err error) { return d, nil },
					Event: func(id master.ReplyID) master.Event { return master.KillTask{Reply: id} },
				})
			}()
			synctest.Wait()
			hangUp()
			synctest.Wait()
		}
		if n := len(queue.events); n != maxWorking {
			t.Errorf("%d changes are in the queue, want %d", n, maxWorking)
		}
	})
}
