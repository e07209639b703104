//go:build linux

package resolver

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/miekg/dns"

	"github.com/mezzo-cluster/mezzo/internal/container/taskdns"
)

const (
	// maxWatches is how many jobs a DNS forwarder watches for one principal. Each watch needs a socket and a list of instances.
	maxWatches = 512
	// maxWatchedMembers limits the total number of instances in a principal's watched jobs. Each instance takes about
	// 300 bytes, and a tenant could run a fake scheduler that reports any number of instances.
	maxWatchedMembers = 16 * taskdns.MaxMembers
	// A watch's queries are at least changePause apart if the roster has just changed, and at least idlePause apart otherwise.
	changePause, idlePause = 100 * time.Millisecond, 500 * time.Millisecond
)

// watches holds the jobs that a forwarder watches. All containers of a team share one watch of a job, so the
// schedulers' load grows with the number of machines, not the number of clients. The zero value is ready to use.
type watches struct {
	mu          sync.Mutex
	byPrincipal map[string]map[watchKey]*watch
}

// watchKey identifies a watch. It includes the zone's servers, so that answers from a tenant's own server can't affect other containers.
type watchKey struct {
	zone    string
	service taskdns.Service
}

// watch keeps a job's roster (its list of instances) up to date. While no scheduler answers, it keeps the last roster.
type watch struct {
	key       watchKey
	principal string
	all       *watches
	members   int         // the number of members counted against maxWatchedMembers; guarded by all.mu
	overLimit atomic.Bool // whether the last instance list was dropped for exceeding maxWatchedMembers
	stop      context.CancelFunc
	roster    atomic.Pointer[roster] // nil until the first reply

	mu     sync.Mutex
	books  map[*addressBook]bool
	server netip.AddrPort // the scheduler to ask next
}

// join subscribes b to a job's watch, so that each reply wakes b. It returns nil if the principal has too many watches.
func (ws *watches) join(b *addressBook, c *container, service taskdns.Service) *watch {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	if ws.byPrincipal == nil {
		ws.byPrincipal = map[string]map[watchKey]*watch{}
	}
	if ws.byPrincipal[c.Principal] == nil {
		ws.byPrincipal[c.Principal] = map[watchKey]*watch{}
	}
	own, key := ws.byPrincipal[c.Principal], watchKey{fmt.Sprint(c.Zone), service}
	if w := own[key]; w != nil {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.books[b] = true
		return w
	}
	if len(own) >= maxWatches || len(c.Zone.Servers) == 0 {
		return nil
	}
	ctx, stop := context.WithCancel(context.Background())
	own[key] = &watch{
		key: key, principal: c.Principal, all: ws, stop: stop, books: map[*addressBook]bool{b: true}, server: c.allSchedulers()[0],
	}
	go own[key].run(ctx)
	return own[key]
}

func (ws *watches) leave(b *addressBook, w *watch) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.books, b)
	if len(w.books) == 0 {
		w.stop()
		delete(ws.byPrincipal[w.principal], w.key)
	}
}

// reserve sets a watch's member count. If that would exceed the principal's limit, it sets the count to 0 and returns false.
func (ws *watches) reserve(w *watch, members int) bool {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	w.members = 0
	total := members
	for _, other := range ws.byPrincipal[w.principal] {
		total += other.members
	}
	if total > maxWatchedMembers {
		return false
	}
	w.members = members
	return true
}

// prefer makes the watch ask the given scheduler next. The instance list best matches a DNS answer if both come from one scheduler.
func (w *watch) prefer(server netip.AddrPort) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.server = server
}

// next returns the scheduler to ask, and the container on whose behalf to ask. The container is nil if the last one has just ended.
func (w *watch) next() (netip.AddrPort, *container) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for b := range w.books {
		return w.server, b.asker.Load()
	}
	return w.server, nil
}

func (w *watch) run(ctx context.Context) {
	for ctx.Err() == nil {
		began, known := time.Now(), w.tag()
		server, c := w.next()
		if m := w.ask(ctx, c, server); m != nil {
			w.accept(m)
		} else if c != nil {
			servers := c.allSchedulers()
			w.prefer(servers[(slices.Index(servers, server)+1)%len(servers)])
		}
		pause := idlePause
		if w.tag() != known {
			pause = changePause
		}
		time.Sleep(pause - time.Since(began))
	}
}

// accept stores the instance list from a reply, and wakes the subscribed address books. A reply has no list if nothing has changed.
func (w *watch) accept(m *dns.Msg) {
	if len(m.Answer) > 0 {
		if r, ok := taskdns.RosterIn(m.Answer[0]); ok {
			w.replace(r)
		}
	} else if old := w.roster.Load(); old != nil {
		confirmed := *old
		confirmed.heard = time.Now()
		w.roster.Store(&confirmed)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for b := range w.books {
		b.wake()
	}
}

// replace stores a new instance list. If that would exceed maxWatchedMembers, it clears the list, so the next query asks for it again.
func (w *watch) replace(r taskdns.Roster) {
	fits := w.all.reserve(w, len(r.Members))
	w.overLimit.Store(!fits)
	if !fits {
		w.roster.Store(nil)
		return
	}
	next := newRoster(r.Members, w.roster.Load())
	next.tag = taskdns.Tag(r.Record())
	w.roster.Store(next)
}

func (w *watch) tag() string {
	if r := w.roster.Load(); r != nil {
		return r.tag
	}
	return ""
}

func (w *watch) ask(ctx context.Context, c *container, server netip.AddrPort) *dns.Msg {
	if c == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, taskdns.Hold+shortPatience)
	defer cancel()
	request := w.tag() + " " + w.key.service.Team + " " + w.key.service.Job
	if m := c.askScheduler(ctx, server, lookup{name: ".", kind: dns.TypeNULL, watch: request}); m != nil && exists(m) && whole(m) {
		return m
	}
	return nil
}
