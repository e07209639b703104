package auth

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"
)

// Whoever guesses secrets has to wait longer and longer. The same principal can still log in from another address.
func TestGuessingSlowsDown(t *testing.T) {
	t.Parallel()
	var log strings.Builder
	now := time.Unix(1, 0)
	g := newGuesses(slog.New(slog.NewTextHandler(&log, nil)))
	g.now = func() time.Time { return now }
	attacker, user := guesserOf("10.0.0.1:1000", "alice"), guesserOf("10.0.0.2:1000", "alice")
	guessed := 0
	for range 24 * 60 * 60 {
		if errors.Is(g.check(attacker, false), errBadCredentials) {
			guessed++
		}
		if err := g.check(user, true); err != nil {
			t.Fatal(err)
		}
		now = now.Add(time.Second)
	}
	if guessed > 24*60+20 {
		t.Errorf("%d guesses in a day", guessed)
	}
	var wait *TooManyGuessesError
	if err := g.check(attacker, true); !errors.As(err, &wait) || wait.Wait > maxGuessWait {
		t.Errorf("the attacker learns that a secret is right: %v", err)
	}
	if n := strings.Count(log.String(), "too many wrong secrets"); n != 1 || !strings.Contains(log.String(), "address=10.0.0.1 principal=alice") {
		t.Errorf("the log says\n%s", &log)
	}
	now = now.Add(maxGuessWait)
	if err := g.check(attacker, true); err != nil {
		t.Error(err)
	}
}

// The job scheduler checks the secrets of all its clients from one address, and so does a proxy.
func TestRightSecretsDontEndTheCount(t *testing.T) {
	t.Parallel()
	g, who, answered := newGuesses(slog.New(slog.DiscardHandler)), guesserOf("10.0.0.1:1", "alice"), 0
	g.now = func() time.Time { return time.Unix(1, 0) }
	for range 3 * freeGuesses {
		_ = g.check(who, true)
		if errors.Is(g.check(who, false), errBadCredentials) {
			answered++
		}
	}
	if answered != freeGuesses {
		t.Errorf("%d guesses are answered, want %d", answered, freeGuesses)
	}
}

func TestInventedNamesDontEndTheWait(t *testing.T) {
	t.Parallel()
	now := time.Unix(1, 0)
	g := newGuesses(slog.New(slog.DiscardHandler))
	g.now = func() time.Time { return now }
	guess := func(name string) (answered int) {
		for range 3 * freeGuesses {
			_ = g.check(guesserOf("10.0.0.1:1", "own account"), true)
			if errors.Is(g.check(guesserOf("10.0.0.1:1", name), false), errBadCredentials) {
				answered++
			}
		}
		return answered
	}
	guess("alice")
	for n := range 3 * maxGuessers {
		_ = g.check(guesserOf("10.0.0.1:1", fmt.Sprint(n)), false)
	}
	if err := g.check(guesserOf("10.0.0.2:1", "alice"), true); err != nil {
		t.Errorf("another address is locked out: %v", err)
	}
	for n := range 3 * maxGuessers {
		_ = g.check(guesserOf(fmt.Sprintf("[2001:db8:%x::1]:1", n), "x"), false)
	}
	if n := guess("alice") + guess("bob"); n > 0 {
		t.Errorf("%d more guesses are answered", n)
	}
	if n := len(g.own) + len(g.shared); n > maxGuessers+sharedRecords {
		t.Errorf("there are %d records", n)
	}
	now = now.Add(2 * forgetGuesses)
	if n := guess("alice"); n != freeGuesses || len(g.own) != 1 || len(g.names) != 3 {
		t.Errorf("later, %d guesses are answered, and there are %d records", n, len(g.own))
	}
	if a, b := guesserOf("[2001:db8::1]:1", "a"), guesserOf("[2001:db8::2]:1", "a"); a != b {
		t.Errorf("%v and %v are different clients", a, b)
	}
}

// A client with many addresses can't lock out the clients of other networks.
func TestGuessingFromAWholeNetwork(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ format, neighbor string }{
		"IPv6 /48": {"[2001:db8:0:%x%02x::1]:1", "[2001:db8:1::1]:1"},
		"IPv6 /32": {"[2001:db8:%x%02x::1]:1", "[2001:db9::1]:1"},
		"IPv4 /16": {"10.1.%d.%d:1", "10.2.0.1:1"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g, now := newGuesses(slog.New(slog.DiscardHandler)), time.Now()
			g.now = func() time.Time { return now }
			for n := range 2 * maxGuessers {
				_ = g.check(guesserOf(fmt.Sprintf(c.format, n>>8, n&255), "x"), false)
			}
			for place := range uint64(sharedRecords) { // as if the client went on
				g.shared[place] = &wrong{count: freeGuesses, last: now, until: now.Add(minGuessWait)}
			}
			if err := g.check(guesserOf(c.neighbor, "alice"), true); err != nil {
				t.Errorf("another network is locked out: %v", err)
			}
		})
	}
}

// A task can connect from any loopback address. That gets it no more guesses, and doesn't use up the records of other machines.
func TestGuessingFromAllLoopbackAddresses(t *testing.T) {
	t.Parallel()
	g, now, answered := newGuesses(slog.New(slog.DiscardHandler)), time.Now(), 0
	g.now = func() time.Time { return now }
	for n := range 400_000 {
		if errors.Is(g.check(guesserOf(fmt.Sprintf("127.%d.%d.%d:1", n>>16, n>>8&255, n&255), "alice"), false), errBadCredentials) {
			answered++
		}
	}
	if answered != freeGuesses {
		t.Errorf("%d guesses are answered", answered)
	}
	if err := g.check(guesserOf("10.0.0.1:1", "bob"), true); err != nil {
		t.Errorf("another machine is locked out: %v", err)
	}
}
