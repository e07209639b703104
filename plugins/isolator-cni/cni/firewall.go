//go:build linux

package cni

import (
	"os"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"time"
)

const (
	// allowance is how long a principal's CNI plugins can run in total before the principal counts as busy.
	allowance = time.Second
	// turnLength is how long a busy principal's CNI plugins run at a time. It's enough to list thousands of rules.
	turnLength = 250 * time.Millisecond
	// tick is how often the turns are reevaluated. It also covers the gap between two CNI plugins of a connection.
	tick = 20 * time.Millisecond
)

// usesFirewall reports whether a CNI plugin is known to run iptables. Others are never paused, because they may hold locks.
func usesFirewall(path string) bool {
	return slices.Contains([]string{"bridge", "ptp", "portmap", "firewall", mesosPortMapper}, filepath.Base(path))
}

// firewall makes principals take turns with the machine's firewall. The zero value is ready.
//
// CNI plugins run iptables once for each rule, and list all rules first. iptables restarts a listing whenever a rule changes. So a plugin makes no
// progress while others keep adding or removing rules. A lock wouldn't help, because one run of portmap can take many seconds.
//
// Instead, the CNI plugins of busy principals are paused with SIGSTOP while other principals' plugins run, and only one busy principal's plugins
// run at a time. A plugin's children aren't paused: iptables finishes its rule, and releases its locks. The exception is iptables-legacy with
// a long listing, which keeps its lock until the paused plugin has read the listing.
type firewall struct {
	mu      sync.Mutex
	users   map[string]*firewallUser // by principal
	updated time.Time
	ticking bool

	next      *firewallUser // the busy principal whose turn it is
	left      time.Duration // of that turn
	heldSince time.Time     // when other principals began to hold back the busy ones; zero if none do
}

// process is a running CNI plugin.
type process interface{ Signal(os.Signal) error }

// firewallUser is a principal whose CNI plugins are running, or were a moment ago.
type firewallUser struct {
	running  map[process]*time.Duration // how long each process has been paused
	load     time.Duration              // grows while they run, and shrinks while there are none
	lastEnd  time.Time
	lastTurn time.Time
	paused   bool
}

func (u *firewallUser) active(now time.Time) bool {
	return len(u.running) > 0 || now.Sub(u.lastEnd) < tick
}

func (u *firewallUser) busy() bool { return u.load >= allowance }

// join lets a CNI plugin take turns until the caller calls leave. paused returns how long it has been paused so far.
func (f *firewall) join(principal string, p process) (paused func() time.Duration, leave func()) {
	var u *firewallUser
	var waited time.Duration
	f.update(func() {
		if u = f.users[principal]; u == nil {
			u = &firewallUser{running: map[process]*time.Duration{}}
			f.users[principal] = u
		}
		if u.running[p] = &waited; u.paused {
			_ = p.Signal(syscall.SIGSTOP) // it may have ended
		}
	})
	paused = func() (d time.Duration) {
		f.update(func() { d = waited })
		return d
	}
	return paused, func() {
		f.update(func() {
			delete(u.running, p)
			u.lastEnd = time.Now()
		})
	}
}

// update counts the time since the last update, makes a change, and decides whose CNI plugins run now.
func (f *firewall) update(change func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.users == nil {
		f.users = map[string]*firewallUser{}
	}
	now := time.Now()
	f.count(now)
	change()
	chosen := f.choose(now)
	for _, u := range f.users {
		u.pause(u.busy() && u != chosen)
	}
	if !f.ticking && len(f.users) > 0 {
		f.ticking = true
		time.AfterFunc(tick, func() { f.update(func() { f.ticking = false }) })
	}
}

func (f *firewall) count(now time.Time) {
	passed := now.Sub(f.updated)
	for principal, u := range f.users {
		switch {
		case !u.active(f.updated):
			if u.load -= passed; u.load <= 0 {
				delete(f.users, principal)
			}
		case u.paused:
			for _, waited := range u.running {
				*waited += passed
			}
		default:
			u.load = min(u.load+passed*time.Duration(max(1, len(u.running))), 2*allowance)
			if u == f.next {
				f.left -= passed
			}
		}
	}
	f.updated = now
}

// choose returns the busy principal whose CNI plugins may run, if any.
func (f *firewall) choose(now time.Time) *firewallUser {
	var longest *firewallUser // the one that has gone longest without a turn
	others := false
	for _, u := range f.users {
		switch {
		case !u.active(now):
		case !u.busy():
			others = true
		case longest == nil || u.lastTurn.Before(longest.lastTurn):
			longest = u
		}
	}
	if f.next == nil || f.left <= 0 || !f.next.active(now) {
		if f.next, f.left = longest, turnLength; longest != nil {
			longest.lastTurn = now
		}
	}
	if !others || f.next == nil {
		f.heldSince = time.Time{}
		return f.next
	}
	if f.heldSince.IsZero() {
		f.heldSince = now
	}
	if now.Sub(f.heldSince)%(allowance+turnLength) < allowance { // other principals can't hold the busy ones back forever
		return nil
	}
	return f.next
}

func (u *firewallUser) pause(paused bool) {
	if u.paused == paused {
		return
	}
	u.paused = paused
	signal := syscall.SIGCONT
	if paused {
		signal = syscall.SIGSTOP
	}
	for p := range u.running {
		_ = p.Signal(signal) // it may have ended
	}
}
