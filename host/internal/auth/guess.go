package auth

import (
	"context"
	"fmt"
	"hash/maphash"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/server/admit"
	"github.com/mezzo-cluster/mezzo/internal/server/password"
	"github.com/mezzo-cluster/mezzo/internal/turn"
)

// Limits on guessing secrets.
const (
	// freeGuesses is how many wrong secrets have no consequences.
	freeGuesses = 10
	// After that, each wrong secret doubles the wait, from minGuessWait to maxGuessWait.
	minGuessWait = time.Second
	maxGuessWait = time.Minute
	// forgetGuesses is after how much time without another wrong secret the earlier ones are forgotten.
	forgetGuesses = 15 * time.Minute
	// maxGuessers is how many guessers have a record of their own. The next three constants limit those from one address, one site and
	// one provider; see groups. Records never make room for others: that would end their wait.
	maxGuessers         = 20_000
	maxGuessedNames     = 100
	maxSiteGuessers     = 1000
	maxProviderGuessers = 4000
	// sharedRecords is the number of records that all other guessers share, by their address.
	sharedRecords = 1 << 14
	// maxGuessedName is how much of a principal's name is remembered.
	maxGuessedName = 100
)

// TooManyGuessesError is the error for a client that has sent too many wrong secrets.
type TooManyGuessesError struct {
	// Wait is how long the client has to wait.
	Wait time.Duration
}

// Error says how long to wait.
func (e *TooManyGuessesError) Error() string {
	return fmt.Sprintf("too many wrong secrets from this address: try again in %s", (e.Wait + time.Second).Truncate(time.Second))
}

// guesser is a client who tries to log in as a principal. Others aren't affected by its guesses, so nobody can lock out a
// principal from another address.
type guesser struct{ address, principal string }

// guesserOf identifies the client by all the addresses that it probably controls. A task can use any loopback address, for example.
func guesserOf(remote, principal string) guesser {
	address := strings.TrimSuffix(turn.Source(remote), "/32") // it's logged
	return guesser{address, strings.Clone(principal[:min(len(principal), maxGuessedName)])}
}

// group is a range of addresses, and how many guessers in it can have a record of their own.
type group struct {
	addresses string
	most      int
}

// groups returns the guesser's address, its site (IPv4 /24, IPv6 /48) and its provider (/16, /32). One client can have a whole site. If
// it could take all records, everybody else would get shared ones, and it has enough addresses to make all of those wait.
func (who guesser) groups() []group {
	host, _, _ := strings.Cut(who.address, "/")
	ip, _ := netip.ParseAddr(host) // if it's invalid, so are the prefixes
	site, provider := netip.PrefixFrom(ip, 48), netip.PrefixFrom(ip, 32)
	if ip.Is4() {
		site, provider = netip.PrefixFrom(ip, 24), netip.PrefixFrom(ip, 16)
	}
	return []group{
		{who.address, maxGuessedNames},
		{"site " + site.Masked().String(), maxSiteGuessers},
		{"provider " + provider.Masked().String(), maxProviderGuessers},
	}
}

// guesses limits how fast clients can guess secrets.
type guesses struct {
	log      *slog.Logger
	now      func() time.Time
	suspects turn.Lines // see begin

	mu     sync.Mutex
	own    map[guesser]*wrong
	names  map[string]int // the number of records in own, by group
	swept  time.Time
	shared map[uint64]*wrong
	seed   maphash.Seed
}

// wrong is what is known about a client's wrong secrets.
type wrong struct {
	count       int
	last, until time.Time
}

func newGuesses(log *slog.Logger) *guesses {
	return &guesses{
		log: log, now: time.Now, seed: maphash.MakeSeed(),
		own: map[guesser]*wrong{}, names: map[string]int{}, shared: map[uint64]*wrong{},
	}
}

// judge is like check, but never makes a client wait that has the right secret if it's long: it may only share an address with somebody
// who guesses.
func (g *guesses) judge(who guesser, secret string, right bool) error {
	if right && len(secret) >= password.Long {
		return nil
	}
	return g.check(who, right)
}

// check returns nil if the secret is right, errBadCredentials if it is wrong, and a TooManyGuessesError if the client has to
// wait first. It then doesn't tell whether the secret is right.
func (g *guesses) check(who guesser, right bool) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if right && len(g.shared) == 0 && g.own[who] == nil { // the usual case needs no record
		return nil
	}
	now := g.now()
	g.sweep(now)
	w := g.record(who)
	if now.Sub(w.last) > forgetGuesses {
		*w = wrong{}
	}
	switch {
	case now.Before(w.until):
		return &TooManyGuessesError{Wait: w.until.Sub(now)}
	case right:
		// Earlier wrong secrets still count. Otherwise, whoever shares an address with a busy client could guess without end.
		if w.count == 0 {
			g.forget(who)
		}
		return nil
	}
	w.count, w.last = w.count+1, now
	if more := w.count - freeGuesses; more >= 0 {
		w.until = now.Add(min(minGuessWait<<min(more, 10), maxGuessWait))
		if more == 0 {
			g.log.Warn("too many wrong secrets: logins from this address have to wait", "address", who.address, "principal", who.principal)
		}
	}
	return errBadCredentials
}

// begin starts a slow check of a secret. It returns an error if the client has to wait. If it succeeds, call check with the result, and then
// done. Once a client has used up its free guesses, its secrets are checked one at a time, so it can't try many as soon as its wait ends.
func (g *guesses) begin(ctx context.Context, who guesser) (done func(), err error) {
	done = func() {}
	if g.isSuspect(who) {
		admit.From(ctx).Pause()
		if done, err = g.suspects.Take(ctx, who.address+" "+who.principal, 1); err != nil {
			return nil, fmt.Errorf("%w: %w", ErrCantAuthenticate, err)
		}
	}
	if err := g.check(who, true); err != nil {
		done()
		return nil, err
	}
	return done, nil
}

// isSuspect reports whether a guesser has used up its free guesses.
func (g *guesses) isSuspect(who guesser) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.record(who).count >= freeGuesses
}

// record returns the guesser's own record, or a shared one if there is no room for that.
func (g *guesses) record(who guesser) *wrong {
	if w := g.own[who]; w != nil {
		return w
	}
	groups, isFull := who.groups(), func(in group) bool { return g.names[in.addresses] >= in.most }
	if len(g.own) < maxGuessers && !slices.ContainsFunc(groups, isFull) {
		for _, in := range groups {
			g.names[in.addresses]++
		}
		g.own[who] = &wrong{}
		return g.own[who]
	}
	place := maphash.String(g.seed, who.address) % sharedRecords
	if g.shared[place] == nil {
		g.shared[place] = &wrong{}
	}
	return g.shared[place]
}

// forget removes the guesser's own record, if it has one.
func (g *guesses) forget(who guesser) {
	if g.own[who] == nil {
		return
	}
	delete(g.own, who)
	for _, in := range who.groups() {
		if g.names[in.addresses]--; g.names[in.addresses] == 0 {
			delete(g.names, in.addresses)
		}
	}
}

// sweep removes old records, at most once a minute.
func (g *guesses) sweep(now time.Time) {
	if now.Sub(g.swept) < time.Minute {
		return
	}
	g.swept = now
	for who, w := range g.own {
		if now.Sub(w.last) > forgetGuesses {
			g.forget(who)
		}
	}
}
