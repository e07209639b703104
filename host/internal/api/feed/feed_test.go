package feed

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/server/admit"
)

type size int

func (s size) Size() int   { return int(s) }
func (size) Owner() string { return "owner" }

func TestOnlySlowSubscribersAreDropped(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var f Feed[int, size]
		f.Publish(new(0), []size{7})
		slow, _, _ := f.Subscribe(t.Context())
		fast, _, _ := f.Subscribe(t.Context())
		for i, burst := range []size{MaxBehind / 2, MaxBehind / 2, 2 * MaxBehind} {
			f.Publish(new(-1), []size{1, 2})
			f.Publish(&i, []size{burst})
			<-fast.Ready()
			state, changes, err := fast.Take(All)
			if err != nil || *state != i || !slices.Equal(changes, []size{1, 2, burst}) {
				t.Fatalf("round %d: %v, %v", i, changes, err)
			}
		}
		time.Sleep(2 * grace)
		if _, _, err := slow.Take(All); !errors.Is(err, ErrSlow) || slow.Context().Err() == nil {
			t.Errorf("the slow subscriber got %v", err)
		}
		if _, _, err := fast.Take(All); err != nil {
			t.Errorf("the fast subscriber got %v", err)
		}
	})
}

func TestEnd(t *testing.T) {
	t.Parallel()
	var f Feed[int, size]
	f.Publish(new(1), nil)
	s, _, _ := f.Subscribe(t.Context())
	f.End()
	if _, _, err := f.Subscribe(t.Context()); !errors.Is(err, ErrEnded) {
		t.Errorf("Subscribe after End: %v", err)
	}
	f.Publish(new(2), []size{1})
	<-s.Ready()
	if _, _, err := s.Take(All); !errors.Is(err, ErrEnded) {
		t.Errorf("the subscription continues with the next machine: %v", err)
	}
}

// One reader can take as long as it likes. A principal can't keep many old states, and can't make the readers of others pay at once.
func TestReadersPayForOldStates(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var f Feed[int, size]
		gate := admit.New(admit.Defaults())
		read := func(principal string) (context.Context, func()) {
			ticket, err := gate.Admit(t.Context(), admit.Reads, principal, 0)
			if err != nil {
				t.Fatal(err)
			}
			ticket.Pause()
			t.Cleanup(ticket.Done)
			return ticket.Context(), f.Keep(ticket.Context(), principal)
		}
		first, _ := read("owner")
		second, release := read("owner")
		third, _ := read("owner")
		read("other")
		other, _ := read("other")
		f.Publish(new(1), []size{1 << 30})
		if first.Err() != nil || second.Err() == nil || other.Err() != nil {
			t.Errorf("the readers got %v, %v and %v; want only the second to be shed", first.Err(), second.Err(), other.Err())
		}
		release()
		time.Sleep(keepGrace)
		f.Publish(new(2), []size{1})
		if first.Err() != nil || third.Err() == nil || other.Err() == nil {
			t.Errorf("later, the readers got %v, %v and %v; want only the first to be left", first.Err(), third.Err(), other.Err())
		}
	})
}

// A reader that takes a few changes at a time gets all of them, in order, and is woken up for each part.
func TestTakeInParts(t *testing.T) {
	t.Parallel()
	for most := 1; most <= 6; most++ {
		synctest.Test(t, func(t *testing.T) {
			var f Feed[int, size]
			f.Publish(new(0), nil)
			s, _, _ := f.Subscribe(t.Context())
			f.Publish(new(1), []size{1, 2, 3})
			f.Publish(new(2), []size{4, 5})
			var got []size
			for len(got) < 6 {
				<-s.Ready()
				_, changes, err := s.Take(most)
				if err != nil || len(changes) > most {
					t.Fatalf("Take(%d): %v, %v", most, changes, err)
				}
				if got == nil {
					f.Publish(new(3), []size{6})
				}
				got = append(got, changes...)
			}
			if !slices.Equal(got, []size{1, 2, 3, 4, 5, 6}) {
				t.Errorf("Take(%d) returned %v", most, got)
			}
		})
	}
}
