package drf

import (
	"cmp"
	"container/list"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// requestState is what the allocator does about a request.
type requestState int

const (
	requestNew        requestState = iota // it hasn't been looked at since it changed, or since it was served
	requestInactive                       // its framework is disconnected or has suppressed the role
	requestUnopposed                      // no other framework wants offers
	requestOverShare                      // its role has its fair share
	requestImpossible                     // it wouldn't even fit an idle cluster
	requestBackingOff                     // its tenant has wasted room; see backoff.go
	requestKeeping                        // what becomes free on the agents of its plan is kept
	requestAtShare                        // as much is kept as the fair share allows, and the rest has to come as ordinary offers
	requestOffered                        // it has been offered its room
)

// maxShapes is how many different pieces without an agent a request may have. Each takes a pass over all agents.
const maxShapes = 64

// request is what a client waits for.
type request struct {
	client *client
	asked  []allocator.Piece
	since  time.Time
	state  requestState

	backlog  *backlog
	deferred *list.Element // its place in the backlog; nil if the allocator considers it

	pieces []piece // in the order in which they are placed; nil if they can't be placed at all
	sum    vector

	// ticket is its place in line while room is kept for it, and otherwise 0. Lower tickets take room from higher ones, so two
	// requests never wait for each other.
	ticket    uint64
	claims    []*claim  // its plan
	pinned    bool      // the plan stays as it is; see pin
	retryAt   time.Time // when to make a new plan
	attempt   attempt
	handed    []*claim  // the plan that it was offered, while offerAgain may repeat that
	joinUntil time.Time // see awaitRest; zero if it isn't waiting
}

// piece is an allocator.Piece with numbers instead of names.
type piece struct {
	agent   string
	amounts vector
	ports   uint64
	count   int
}

// requests has all requests, and what the allocator remembers about earlier ones.
type requests struct {
	all     []*request
	tickets uint64
	stale   bool      // there have been updates since they were last served
	served  time.Time // when that was
	updated time.Time // the time of the latest update
	due     time.Time // when to serve them even if no cycle runs; zero if there is no need
	divided time.Time // when the fair shares were computed; zero if they are out of date
	// changed has what was kept on an agent when the requests were last served, if that may have changed since.
	changed map[*agent]resource.Resources
	ready   []allocator.Allocation // proposals that Allocate hasn't returned yet
	trials  []*trial
	pauses  map[pauseKey]time.Time // when each ends

	backlogs map[string]*backlog // by principal
}

// wake has the requests served soon.
func (q *requests) wake() {
	q.stale, q.due = true, q.served.Add(promptInterval)
}

// setWaiting replaces a framework's requests.
func (a *Allocator) setWaiting(now time.Time, u allocator.Waiting) {
	f := a.frameworks[u.Framework]
	if f == nil || !f.known {
		return
	}
	f.requested = true
	asking := make(map[*client]bool, len(u.Requests))
	for _, in := range u.Requests {
		if c := f.find(in.Role); c != nil && c.subscribed && len(in.Pieces) > 0 {
			asking[c] = true
			a.setRequest(c, in)
		}
	}
	for _, c := range f.clients {
		if !asking[c] {
			a.withdraw(now, c)
		}
	}
}

// setRequest replaces a client's request. The new request keeps the old one's place in line.
func (a *Allocator) setRequest(c *client, in allocator.Request) {
	r := c.request
	if r == nil {
		r = &request{client: c}
		c.request = r
		a.requests.add(r)
	}
	if r.since = in.Since; slices.EqualFunc(r.asked, in.Pieces, samePiece) {
		return
	}
	a.unkeep(r) // do this before clearing handed, or the room kept for it would never be released
	r.asked, r.pinned, r.handed, r.retryAt = in.Pieces, false, nil, time.Time{}
	if r.ticket == 0 && r.state != requestOffered {
		r.state = requestNew
	}
	r.resolve(a.names)
	a.requests.divided = time.Time{}
	a.requests.wake()
}

func samePiece(a, b allocator.Piece) bool {
	return a.Agent == b.Agent && a.Count == b.Count && a.Amounts.Equal(b.Amounts)
}

// withdraw removes a client's request, if it has one.
func (a *Allocator) withdraw(now time.Time, c *client) {
	r := c.request
	if r == nil {
		return
	}
	a.abandon(now, r)
	c.request = nil
	a.requests.remove(r)
	a.requests.wake()
}

// resolve converts the pieces. It leaves none if there are too many shapes, or if no agent has ever had one of the resources.
func (r *request) resolve(n *names) {
	r.pieces, r.sum = nil, nil
	var pieces []piece
	var sum vector
	shapes := 0
	for _, in := range r.asked {
		p, ok := newPiece(n, in)
		if p.agent == "" {
			shapes++
		}
		if !ok || shapes > maxShapes {
			return
		}
		for name, amount := range p.amounts {
			if amount > (unlimited-sum.get(name))/int64(p.count) {
				return
			}
		}
		if !p.amounts.isZero() {
			sum.addAll(p.amounts, int64(p.count))
			pieces = append(pieces, p)
		}
	}
	// Those that are the hardest to place come first: pieces that name an agent, and then the largest.
	slices.SortStableFunc(pieces, func(x, y piece) int {
		return cmp.Or(cmp.Compare(y.agent, x.agent), cmp.Compare(y.amounts.fractionOf(sum), x.amounts.fractionOf(sum)))
	})
	r.pieces, r.sum = pieces, sum
}

// newPiece returns false if a resource is unknown. Numbering it would let frameworks make every vector longer.
func newPiece(n *names, in allocator.Piece) (piece, bool) {
	p := piece{agent: in.Agent, count: max(in.Count, 1)}
	for text, amount := range in.Amounts.All() {
		switch _, known := n.index[text]; {
		case text == "ports":
			p.ports = uint64(min(amount.Float(), maxSparePorts))
		case known || text == "cpus" || text == "mem":
			p.amounts.add(n.of(text), int64(amount))
		default:
			return p, false
		}
	}
	return p, true
}
