package admit

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"runtime/debug"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

const mib = 1 << 20

func small() Config {
	return Config{Memory: 64 * mib, Seats: [classes]int{Agents: 8, Changes: 8, Reads: 1, Streams: 8, Strangers: 2}}
}

// attempt is a call of Admit in the background.
type attempt struct {
	*Ticket

	err      error
	returned chan struct{}
}

func try(t *testing.T, g *Gate, c Class, principal string, cost int64) *attempt {
	t.Helper()
	a := &attempt{returned: make(chan struct{})}
	go func() {
		defer close(a.returned)
		a.Ticket, a.err = g.Admit(t.Context(), c, principal, cost)
	}()
	synctest.Wait()
	return a
}

// state is "waits", "runs", or the reason of the refusal.
func (a *attempt) state() string {
	synctest.Wait()
	select {
	case <-a.returned:
	default:
		return "waits"
	}
	err, refusal := a.err, &Refusal{}
	if err == nil {
		err = context.Cause(a.Context())
	}
	if errors.As(err, &refusal) {
		return refusal.Reason
	}
	return "runs"
}

func tryMany(t *testing.T, n int, g *Gate, c Class, principal string) (all []*attempt) {
	t.Helper()
	for range n {
		all = append(all, try(t, g, c, principal, 0))
	}
	return all
}

func expect(t *testing.T, want string, all ...*attempt) {
	t.Helper()
	counts := map[string]int{}
	for _, a := range all {
		counts[a.state()]++
	}
	if got := fmt.Sprint(counts); got != "map["+want+"]" {
		t.Fatalf("got %s, want %s", got, want)
	}
}

func TestSeatsAreLentAndShared(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g := New(small())
		first := tryMany(t, 20, g, Changes, "first")
		expect(t, "runs:8 waits:12", first...)
		expect(t, "runs:1", try(t, g, Agents, "first", 0))

		second := tryMany(t, 20, g, Changes, "second")
		expect(t, "runs:4 waits:16", second...)
		for _, a := range first[:5] {
			a.Done()
		}
		expect(t, "runs:4 waits:11", first[5:]...)
		expect(t, "runs:4 waits:16", second...)

		time.Sleep(MaxWait)
		expect(t, "runs:4 timeout:16", second...)
		count := g.Stats().Counts[Who{Changes, "second"}]
		if count.Waiting != 0 || count.Waits != 16 || count.Waited != 16*MaxWait || count.Refused["timeout"] != 16 {
			t.Errorf("got %+v", count)
		}
	})
}

func TestLargeRequestsTakeMoreSeats(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g := New(Defaults())
		large := func() *attempt { return try(t, g, Changes, "a", 16*mib) }
		expect(t, "runs:3", large(), large(), try(t, g, Changes, "a", 100))
		expect(t, "waits:1", large())
		expect(t, "runs:1", try(t, g, Changes, "a", 100))
		expect(t, "runs:1", try(t, g, Changes, "b", 16*mib))
		expect(t, "too_large:1", try(t, g, Changes, "b", 200*mib))
	})
}

func TestStrangersGetNoExtraSeats(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g := New(small())
		flood, other := tryMany(t, 5, g, Strangers, "192.0.2.1"), try(t, g, Strangers, "192.0.2.2", 0)
		expect(t, "waits:1", other)
		flood[0].Done()
		expect(t, "runs:1", other)
		if got := g.Stats().Counts; len(got) != 1 || got[Who{Strangers, Others}].Waiting != 3 {
			t.Errorf("got %+v", got)
		}
	})
}

func TestPausedRequestHasNoSeat(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g := New(small())
		reads := tryMany(t, 2, g, Reads, "a")
		From(reads[0].Context()).Pause()
		expect(t, "runs:2", reads...)
		resumed := make(chan error, 1)
		go func() { resumed <- reads[0].Resume(Reads) }()
		if time.Sleep(2 * MaxWait); len(resumed) > 0 {
			t.Fatalf("it resumed beside another read: %v", <-resumed)
		}
		reads[1].Done()
		if err := <-resumed; err != nil {
			t.Error(err)
		}
	})
}

func TestLargestIsShed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g := New(small())
		streams, other := tryMany(t, 3, g, Streams, "hog"), try(t, g, Streams, "other", 0)
		if err := errors.Join(streams[0].Hold(10*mib), streams[1].Hold(40*mib), streams[2].Hold(10*mib)); err != nil {
			t.Fatal(err)
		}
		expect(t, "waits:1", try(t, g, Changes, "hog", 8*mib))
		expect(t, "runs:1", try(t, g, Changes, "other", 8*mib))
		expect(t, "memory:1", streams[1])
		expect(t, "runs:3", streams[0], streams[2], other)
		if streams[0].Hold(60*mib) == nil || other.Hold(mib) != nil {
			t.Error("the wrong stream has to give way")
		}
	})
}

func TestWaiterShedsStreamsThatStay(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g := New(small())
		var streams []*attempt
		for i := range 6 {
			streams = append(streams, try(t, g, Streams, fmt.Sprint(i), 10*mib))
		}
		call := try(t, g, Agents, "agent", 8*mib)
		expect(t, "waits:1", call)
		time.Sleep(time.Second)
		expect(t, "runs:1", call)
		expect(t, "memory:1 runs:5", streams...)
	})
}

func TestMostOpenGivesWay(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := small()
		c.Open = 6
		g := New(c)
		hog := tryMany(t, 8, g, Streams, "hog")
		expect(t, "open:2 runs:6", hog...)
		expect(t, "open:1 runs:3", tryMany(t, 4, g, Streams, "other")...)
		expect(t, "runs:3", hog[:3]...)
		if _, err := g.Await(t.Context(), Agents, "hog", 0); err != nil {
			t.Errorf("a message counts as an open request: %v", err)
		}
	})
}

//nolint:paralleltest // it changes the process's memory limit
func TestLedgerShrinksNearMemoryLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stream := try(t, New(small()), Streams, "a", 0)
		if err := stream.Hold(20 * mib); err != nil {
			t.Fatal(err)
		}
		defer runtime.KeepAlive(make([]byte, 30*mib))
		defer debug.SetMemoryLimit(debug.SetMemoryLimit(20 * mib))
		runtime.GC()
		if time.Sleep(time.Second); stream.Hold(mib) == nil {
			t.Error("the stream may grow past GOMEMLIMIT")
		}
	})
}

// Requests use the gate in random ways. Every request must end, and leave nothing behind in the gate.
func TestRandomRequests(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := small()
		c.Open = 150
		g := New(c)
		var running sync.WaitGroup
		for seed := range uint64(2000) {
			running.Go(func() {
				r := rand.New(rand.NewPCG(seed, 0))
				pause := func(most time.Duration) { time.Sleep(time.Duration(r.Int64N(int64(most)))) }
				pause(time.Minute)
				ctx, cancel := context.WithTimeout(t.Context(), time.Duration(r.Int64N(int64(time.Minute))))
				defer cancel()
				ticket, err := g.admit(ctx, Class(r.IntN(classes)), fmt.Sprint(r.IntN(5)), r.Int64N(20*mib)>>r.IntN(20), r.IntN(4) > 0)
				for ; err == nil && r.IntN(4) > 0; pause(time.Second) {
					switch r.IntN(3) {
					case 0:
						err = ticket.Hold(r.Int64N(10 * mib))
					case 1:
						ticket.Pause()
					default:
						err = ticket.Resume(Class(r.IntN(classes)))
					}
					if s := g.Stats(); s.Bytes > c.Memory || s.Open > c.Open {
						t.Errorf("over the limits: %d bytes, %d requests", s.Bytes, s.Open)
					}
				}
				ticket.Done()
			})
		}
		running.Wait()
		for i := range g.classes {
			if c := &g.classes[i]; c.taken != 0 || c.active != 0 || c.waiting.Len() != 0 {
				t.Errorf("class %v is left with %+v", Class(i), c)
			}
		}
		if g.bytes != 0 || g.open != 0 || len(g.accounts) != 0 {
			t.Errorf("left: %d bytes, %d requests, %d accounts", g.bytes, g.open, len(g.accounts))
		}
	})
}

func BenchmarkAdmit(b *testing.B) {
	g := New(Defaults())
	for b.Loop() {
		ticket, _ := g.Admit(b.Context(), Changes, "a", 100)
		ticket.Done()
	}
}
