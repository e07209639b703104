//go:build linux

package resolver

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/miekg/dns"

	"github.com/mezzo-cluster/mezzo/internal/container/taskdns"
	"github.com/mezzo-cluster/mezzo/internal/sys/atomicfile"
)

const (
	// An addressBook holds up to maxGiven addresses from up to maxServices jobs. It evicts those that were given out least recently.
	maxGiven, maxServices = 1024, 128
	// bookPause is the minimum time between two background updates of a book. retryPause applies after a failure.
	bookPause, retryPause = 50 * time.Millisecond, time.Second

	bookName = "addresses.json"
)

// savedBook is the form in which an addressBook is stored in each container's folder. Other releases read it, so only add fields.
type savedBook struct {
	Table string   `json:"table"`
	Given []*given `json:"given"`
}

// addressBook tracks the addresses that DNS has given out in one network namespace. When a job's instance ends, the
// book redirects that instance's address to another instance. A pod's containers share one book. The book also answers
// their DNS queries at Docker's resolver address.
type addressBook struct {
	// table names the book's nftables table. Each book needs its own, because two forwarders can serve the containers of one pod.
	table   string
	network os.FileInfo
	watches *watches
	woken   chan struct{}
	// asker is the container on whose behalf the book queries the schedulers. It's containers[0], or nil once all have ended.
	asker atomic.Pointer[container]

	mu         sync.Mutex
	containers []*container
	given      map[netip.Addr]*given
	watched    map[taskdns.Service]*watch
	// installed holds the redirects and refusals that have been written to nftables. It's nil if the table's contents are unknown.
	installed map[netip.Addr]route
	// mayHaveTable is false only if it's certain that the nftables table doesn't exist.
	mayHaveTable bool
	// unswept is set if a job with redirects has lost an address, and conntrack entries may still lead to that address.
	unswept  bool
	unsaved  bool
	docker   sockets
	reported time.Time // when the book last reported a problem
}

// openBook adds a container to its network's addressBook. If it has to create the book, it restores any saved copy. A container
// on the machine's network gets no book. The caller holds f.mu.
func (f *forwarder) openBook(c *container) {
	network, err := c.network.Stat()
	if err != nil {
		return // the container is on the machine's network
	}
	var saved savedBook
	if text, err := os.ReadFile(filepath.Join(c.folder, bookName)); err == nil && json.Unmarshal(text, &saved) != nil {
		saved = savedBook{}
	}
	for _, other := range f.served {
		b := other.book
		if b != nil && os.SameFile(b.network, network) && (saved.Table == "" || saved.Table == b.table) {
			b.add(c)
			return
		}
	}
	b := &addressBook{
		table: cmp.Or(saved.Table, "mezzo-"+c.Address.String()), network: network, watches: &f.watches, woken: make(chan struct{}, 1),
		given: map[netip.Addr]*given{}, watched: map[taskdns.Service]*watch{}, installed: map[netip.Addr]route{},
		mayHaveTable: saved.Table != "",
	}
	for _, g := range saved.Given {
		b.given[g.Address] = g
	}
	if len(b.given) > 0 {
		b.installed = nil // force a rewrite, because the last forwarder may have died between updating nftables and saving the book
	}
	b.add(c)
	go b.run()
}

func (b *addressBook) add(c *container) {
	b.mu.Lock()
	defer b.mu.Unlock()
	c.book, b.containers = b, append(b.containers, c)
	b.asker.Store(b.containers[0])
	b.unsaved = len(b.given) > 0
	_ = b.serveDocker() // on error, b.update tries again
	b.wake()
}

// remove takes an ended container out of the book. Removing the last container shuts the book down.
func (b *addressBook) remove(c *container) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.containers = slices.DeleteFunc(b.containers, func(other *container) bool { return other == c })
	if len(b.containers) > 0 {
		b.asker.Store(b.containers[0])
		return
	}
	clear(b.given)
	b.watchServices()
	b.docker.close()
	_ = b.uninstall() // outside a pod, the table goes away with the container's network even if this fails
	b.asker.Store(nil)
	b.wake()
}

// note records the addresses in a scheduler's reply. If an address now belongs to a new instance, note removes the
// address's old redirect before it returns.
func (b *addressBook) note(m *dns.Msg, server netip.AddrPort) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.containers) == 0 {
		return
	}
	var services []taskdns.Service
	reused := false
	for _, record := range m.Extra {
		origin, ok := taskdns.RosterIn(record)
		if !ok {
			continue
		}
		services = append(services, origin.Service)
		for _, member := range origin.Members {
			isNew := b.give(member, origin)
			reused = reused || isNew && b.mayBeRedirected(member.Address)
		}
	}
	if b.unsaved {
		b.trim()
		b.watchServices()
		b.wake()
	}
	for _, service := range services {
		if w := b.watched[service]; w != nil {
			w.prefer(server)
		}
	}
	if reused {
		_ = b.install() // on error, b.update tries again
	}
}

func (b *addressBook) mayBeRedirected(address netip.Addr) bool {
	return b.installed == nil || b.installed[address] != route{}
}

// give records an address from a DNS answer, and reports whether its entry changed. If several answers name the same
// instance, the entry keeps the narrowest Scope (other than Nobody), which lets the fewest instances take over the address.
func (b *addressBook) give(member taskdns.Member, origin taskdns.Roster) bool {
	old, lasts := b.given[member.Address], origin.Scope < taskdns.Nobody
	switch {
	case old != nil && old.Instance == member.Instance && (!lasts || origin.Scope <= old.Scope):
		old.At = time.Now()
		return false
	case lasts:
		b.given[member.Address] = &given{Member: member, Service: origin.Service, Scope: origin.Scope, At: time.Now()}
	case old == nil:
		return false
	default:
		delete(b.given, member.Address)
	}
	b.unsaved = true
	return true
}

func (b *addressBook) trim() {
	newestFirst := slices.SortedFunc(maps.Values(b.given), func(x, y *given) int { return y.At.Compare(x.At) })
	kept, services := 0, map[taskdns.Service]bool{}
	for _, g := range newestFirst {
		if kept == maxGiven || len(services) == maxServices && !services[g.Service] {
			delete(b.given, g.Address)
			continue
		}
		services[g.Service] = true
		kept++
	}
}

func (b *addressBook) watchServices() {
	needed := map[taskdns.Service]bool{}
	for _, g := range b.given {
		needed[g.Service] = true
	}
	for service, w := range b.watched {
		if !needed[service] {
			b.watches.leave(b, w)
			delete(b.watched, service)
		}
	}
	for service := range needed {
		if b.watched[service] != nil {
			continue
		}
		if w := b.watches.join(b, b.asker.Load(), service); w != nil {
			b.watched[service] = w
		}
	}
}

func (b *addressBook) wake() {
	select {
	case b.woken <- struct{}{}:
	default:
	}
}

func (b *addressBook) run() {
	for range b.woken {
		switch err := b.update(); {
		case errors.Is(err, errBookEnded):
			return
		case err != nil:
			time.Sleep(retryPause)
			b.wake()
		default:
			time.Sleep(bookPause)
		}
	}
}

var errBookEnded = errors.New("the book's last container has ended")

// update recomputes the routes from the jobs' current instances, saves them in the containers' folders, and writes them to nftables.
func (b *addressBook) update() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.containers) == 0 {
		return errBookEnded
	}
	b.watchServices()
	for _, g := range b.given {
		if r := b.rosterOf(g); r != nil {
			old := g.Route
			g.follow(r)
			b.unsaved = b.unsaved || g.Route != old
			b.unswept = b.unswept || g.Route != route{} && g.losses != r.losses
			g.losses = r.losses
		}
	}
	err := errors.Join(b.save(), b.install(), b.serveDocker())
	b.report(errors.Join(err, b.checkLimits()))
	return err
}

// checkLimits returns an error if the book can't watch one of its jobs because the principal has reached a limit.
func (b *addressBook) checkLimits() error {
	for _, g := range b.given {
		if w := b.watched[g.Service]; w == nil || w.overLimit.Load() {
			return fmt.Errorf("follow the job %q: the team's containers on this machine can follow only %d jobs with %d instances in all",
				g.Job, maxWatches, maxWatchedMembers)
		}
	}
	return nil
}

func (b *addressBook) rosterOf(g *given) *roster {
	if w := b.watched[g.Service]; w != nil {
		return w.roster.Load()
	}
	return nil
}

func (b *addressBook) save() error {
	if !b.unsaved {
		return nil
	}
	text, err := json.Marshal(savedBook{Table: b.table, Given: slices.Collect(maps.Values(b.given))})
	if err != nil {
		return err
	}
	for _, c := range b.containers {
		err = errors.Join(err, atomicfile.WriteUnsynced(filepath.Join(c.folder, bookName), text))
	}
	b.unsaved = err != nil
	return err
}
