package transport

import (
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/link"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
)

const (
	// electionTime is how long an agent tries the listeners that it knows before it asks the masters again.
	electionTime = 5 * time.Second
	// An agent waits turnTime for one listener before it also tries the next, or heldTime if TCP has connected.
	turnTime, heldTime = time.Second, 10 * time.Second
	// refusalTime is how long a follower may take to close a connection before the agent starts a handshake.
	refusalTime = 20 * time.Millisecond
	// An attempt counts as a new search for a leader if the last one ended more than settledTime ago. That is longer
	// than the longest wait between attempts.
	settledTime = 6 * time.Second
)

// knocksNext counts an attempt, and reports whether it starts with the known listeners. Two attempts do, and then each master is
// only asked, in case the listeners are out of date. If agents kept asking, their handshakes would swamp the masters.
func (f *Finder) knocksNext() bool {
	const knocking = 2
	if time.Since(f.dialed) > settledTime || f.attempts >= knocking+f.masters {
		f.attempts = 0
	}
	f.attempts++
	return f.attempts <= knocking
}

// successor tries the listeners of the masters, and returns a connection to the one that accepts agents, or nil. Asking for the
// leader first would cost thousands of agents several TLS handshakes each.
//
// It goes in the order in which the masters stand for election. They keep agents waiting while they elect, so the first attempt
// usually succeeds. The previous leader comes last if the agent has just lost it, and otherwise first.
func (f *Finder) successor(ctx context.Context) net.Conn {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	s := f.newSearch(link.LostMaster(ctx))
	answers := make(chan *knocker)
	for !s.over() {
		k, wait := s.next()
		if k != nil {
			go k.run(ctx, answers)
		}
		for wait > 0 {
			select {
			case <-ctx.Done():
				return nil
			case <-time.After(wait):
				wait = 0
			case k := <-answers:
				if k.err == nil {
					f.leader = k.address
					return k.conn
				}
				wait = s.failed(k)
			}
		}
	}
	return nil
}

// search decides which listener an agent tries next, and when.
type search struct {
	all []*knocker
	// line has those that aren't being tried. The first is next.
	line []*knocker
	// knocks counts the attempts, and knocked is when the last one began.
	knocks         int
	began, knocked time.Time
	held           time.Duration
	wait           backoff.Backoff
}

func (f *Finder) newSearch(lost bool) *search {
	s := &search{began: time.Now(), held: f.held, wait: backoff.Backoff{First: 100 * time.Millisecond, Last: turnTime}}
	for _, address := range f.listeners {
		s.all = append(s.all, &knocker{Finder: f, address: address, previous: address == f.leader})
	}
	if i := slices.Index(f.listeners, f.leader); i >= 0 {
		previous, at := s.all[i], 0
		if lost {
			at = len(s.all) - 1
		}
		s.all = slices.Insert(slices.Delete(s.all, i, i+1), at, previous)
	}
	s.line = slices.Clone(s.all)
	return s
}

// next returns the listener to try now, or nil, and how long to wait for an answer. It waits longer while a master keeps a
// connection open, because that master is probably about to win or is a busy leader.
func (s *search) next() (*knocker, time.Duration) {
	holds := func(k *knocker) bool { return k.open.Load() && !k.previous }
	if rest := s.held - time.Since(s.knocked); rest > 0 && slices.ContainsFunc(s.all, holds) {
		return nil, rest
	}
	if len(s.line) == 0 {
		return nil, turnTime
	}
	k := s.line[0]
	s.line, s.knocks, s.knocked, k.silent = s.line[1:], s.knocks+1, time.Now(), true
	return k, turnTime
}

// failed puts a listener back in line, and returns how long to wait until the next attempt.
func (s *search) failed(k *knocker) time.Duration {
	s.line, k.silent = append(s.line, k), os.IsTimeout(k.err)
	if s.knocks >= len(s.all) {
		pause := s.wait.Next()
		return pause + rand.N(pause)
	}
	if !k.previous {
		s.knocked = time.Time{} // whoever holds a connection has had its time
	}
	return 0
}

// over reports whether to give up. A master that doesn't answer may be busy with other agents. If it's the previous leader, it
// is more likely dead.
func (s *search) over() bool {
	busy := func(k *knocker) bool { return k.silent && !k.previous }
	took := time.Since(s.began)
	return len(s.all) == 0 || took > maxPatience || took > electionTime && s.knocks >= len(s.all) && !slices.ContainsFunc(s.all, busy)
}

// knocker tries one master's listener.
type knocker struct {
	*Finder

	address string
	// previous is set for the master of the last connection.
	previous bool
	// silent is set while the master has neither accepted nor refused the agent, and open while TCP is connected meanwhile.
	silent bool
	open   atomic.Bool

	// The result of the last attempt.
	conn net.Conn
	err  error
}

// run makes one attempt, and then sends the knocker to answers, unless ctx ends first.
func (k *knocker) run(ctx context.Context, answers chan<- *knocker) {
	k.conn, k.err = k.knock(ctx)
	select {
	case answers <- k:
	case <-ctx.Done():
		if k.err == nil {
			_ = k.conn.Close()
		}
	}
}

func (k *knocker) knock(ctx context.Context) (conn net.Conn, err error) {
	plain := k.tls == nil || strings.HasPrefix(k.address, SocketPrefix)
	if plain {
		conn, err = k.Connect(ctx, k.address)
	} else {
		conn, err = dialMaster(ctx, "tcp", k.address)
	}
	if err != nil {
		return nil, err
	}
	k.open.Store(true)
	defer k.open.Store(false)
	if plain {
		return awaitGreeting(ctx, conn, k.address)
	}
	_ = conn.SetReadDeadline(time.Now().Add(refusalTime))
	if _, err := conn.Read(make([]byte, 1)); !os.IsTimeout(err) {
		return nil, errors.Join(errors.New("this master isn't the leader"), conn.Close())
	}
	_ = conn.SetReadDeadline(time.Time{})
	return startTLS(ctx, k.tls.Get().link, conn, k.address)
}
