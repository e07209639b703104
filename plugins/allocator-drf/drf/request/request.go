package request

import (
	"cmp"
	"container/list"
	"fmt"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/cluster"
	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/vector"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
)

type state int

const (
	pending      state = iota // the request hasn't been considered since it changed or was served
	inactive                  // the framework is disconnected or has suppressed the role
	Uncontended               // no other framework wants offers
	overShare                 // the role already has its fair share
	inadmissible              // the request wouldn't even fit an idle cluster
	backingOff                // the tenant didn't use resources that were set aside for it; see backoff.go
	keeping                   // resources that become free on the planned agents are set aside for the request
	atShare                   // the resources set aside have reached the fair share, so the rest must come as ordinary offers
	offered                   // all of the requested resources have been offered
)

// maxShapes limits a request's distinct pieces, because each takes a pass over all agents. Pieces that name an agent don't count.
const maxShapes = 64

// Request describes the resources that a client is waiting for, as a list of pieces that must all fit at once.
type Request struct {
	Client *cluster.Client
	asked  []allocator.Piece
	Since  time.Time
	State  state

	backlog  *backlog
	deferred *list.Element // the request's place in the backlog; nil if it's in Queue.All

	Pieces []Piece // in the order in which they are placed; nil if they can't be placed at all
	Sum    vector.Vector

	// position is the request's place in line, or 0 if no resources are being set aside for it. An earlier request can take
	// what was set aside for a later one, so two requests never wait for each other.
	position    uint64
	assignments []*Assignment // the plan, which says how much of the request goes on each agent
	pinned      bool          // true if the plan is fixed; see Pin
	retryAt     time.Time     // when to make a new plan
	attempt     attempt
	offeredPlan []*Assignment // the plan that was offered; nil once offerAgain can no longer repeat the offer
	joinUntil   time.Time     // when awaitRest stops waiting for the framework to return its other offers; zero if not waiting
}

// Piece is an allocator.Piece with its amounts converted to a vector.
type Piece struct {
	Agent   string
	Amounts vector.Vector
	ports   uint64
	Count   int
}

// SetWaiting replaces a framework's requests.
func (q *Queue) SetWaiting(u allocator.Waiting) {
	f := q.cluster.Frameworks[u.Framework]
	if f == nil || !f.Known {
		return
	}
	f.Requested = true
	asking := make(map[*cluster.Client]bool, len(u.Requests))
	for _, in := range u.Requests {
		if c := f.Find(in.Role); c != nil && c.Subscribed && len(in.Pieces) > 0 {
			asking[c] = true
			q.setRequest(c, in)
		}
	}
	for _, c := range f.Clients {
		if !asking[c] {
			q.Withdraw(c)
		}
	}
}

// setRequest replaces a client's request. The new request keeps the old one's place in line.
func (q *Queue) setRequest(c *cluster.Client, in allocator.Request) {
	r := q.byClient[c]
	if r == nil {
		r = &Request{Client: c}
		q.byClient[c] = r
		q.add(r)
	}
	if r.Since = in.Since; slices.EqualFunc(r.asked, in.Pieces, samePiece) {
		return
	}
	q.release(r) // do this before clearing offeredPlan, or the resources set aside for that plan would never be released
	r.asked, r.pinned, r.offeredPlan, r.retryAt = in.Pieces, false, nil, time.Time{}
	if r.position == 0 && r.State != offered {
		r.State = pending
	}
	r.resolve(q.cluster.Names)
	q.SharesComputed = time.Time{}
	q.wake()
}

func samePiece(a, b allocator.Piece) bool {
	return a.Agent == b.Agent && a.Count == b.Count && a.Amounts.Equal(b.Amounts)
}

// Withdraw removes a client's request, if it has one.
func (q *Queue) Withdraw(c *cluster.Client) {
	r := q.byClient[c]
	if r == nil {
		return
	}
	q.abandon(q.Updated, r)
	delete(q.byClient, c)
	q.remove(r)
	q.wake()
}

// resolve converts the pieces to vectors. It sets Pieces to nil if they exceed maxShapes, or need a resource that no agent has ever had.
func (r *Request) resolve(n *vector.Names) {
	r.Pieces, r.Sum = nil, nil
	var pieces []Piece
	var sum vector.Vector
	shapes := 0
	for _, in := range r.asked {
		p, ok := newPiece(n, in)
		if p.Agent == "" {
			shapes++
		}
		if !ok || shapes > maxShapes {
			return
		}
		for name, amount := range p.Amounts {
			if amount > (vector.Unlimited-sum.Get(name))/int64(p.Count) {
				return
			}
		}
		if !p.Amounts.IsZero() {
			sum.AddAll(p.Amounts, int64(p.Count))
			pieces = append(pieces, p)
		}
	}
	// Sort the hardest pieces first: those that name an agent, and then the largest.
	slices.SortStableFunc(pieces, func(x, y Piece) int {
		return cmp.Or(cmp.Compare(y.Agent, x.Agent), cmp.Compare(y.Amounts.FractionOf(sum), x.Amounts.FractionOf(sum)))
	})
	r.Pieces, r.Sum = pieces, sum
}

// newPiece converts a piece, or returns false if a resource name is unknown. It doesn't add unknown names to
// vector.Names, because frameworks could then make every vector longer by inventing names.
func newPiece(n *vector.Names, in allocator.Piece) (Piece, bool) {
	p := Piece{Agent: in.Agent, Count: max(in.Count, 1)}
	for text, amount := range in.Amounts.All() {
		switch _, known := n.Index[text]; {
		case text == "ports":
			p.ports = uint64(min(amount.Float(), cluster.MaxSparePorts))
		case known || text == "cpus" || text == "mem":
			p.Amounts.Add(n.Of(text), int64(amount))
		default:
			return p, false
		}
	}
	return p, true
}

// Of returns the client's request, or nil.
func (q *Queue) Of(c *cluster.Client) *Request { return q.byClient[c] }

// JustServed reports whether the request was offered its resources a moment ago. Its framework may be about to withdraw it.
func (r *Request) JustServed(now time.Time) bool {
	return r.State == offered || r.State == pending && now.Before(r.retryAt)
}

// MaxRequestsEach is how many requests of one principal the allocator considers at a time. The allocator serves all requests before
// each cycle, and lists them in one message. Without a limit, a principal with thousands of roles could hold up everybody's offers.
const MaxRequestsEach = 1000

// backlog holds the requests that are deferred because their principal has reached MaxRequestsEach.
type backlog struct {
	principal  string
	considered int       // how many of the principal's requests are in Queue.All
	deferred   list.List // of *Request, the oldest first
}

func (q *Queue) add(r *Request) {
	principal := r.Client.Framework.Principal
	if q.backlogs[principal] == nil {
		q.backlogs[principal] = &backlog{principal: principal}
	}
	r.backlog = q.backlogs[principal]
	if r.backlog.considered == MaxRequestsEach {
		r.deferred = r.backlog.deferred.PushBack(r)
		return
	}
	r.backlog.considered++
	q.All = append(q.All, r)
}

// remove undoes add. The principal's oldest deferred request takes the place that becomes free.
func (q *Queue) remove(r *Request) {
	b := r.backlog
	if r.deferred != nil {
		b.deferred.Remove(r.deferred)
		return
	}
	at := slices.Index(q.All, r)
	if oldest := b.deferred.Front(); oldest != nil {
		next, _ := b.deferred.Remove(oldest).(*Request)
		q.All[at], next.deferred = next, nil
		return
	}
	q.All = vector.Shrunk(slices.Delete(q.All, at, at+1))
	if b.considered--; b.considered == 0 {
		delete(q.backlogs, b.principal)
	}
}

// These reason codes explain why a request is waiting. They extend the codes that all allocators share.
const (
	ReasonKeeping    allocator.ReasonCode = "keeping"
	ReasonNeverFits  allocator.ReasonCode = "never_fits"
	ReasonBackingOff allocator.ReasonCode = "backing_off"
	reasonOffered    allocator.ReasonCode = "offered"
	ReasonTooMany    allocator.ReasonCode = "too_many_requests"
)

// A request can name resources that no agent has ever had. Because all allocator.Waiters have to fit into one message,
// these constants limit how many unknown names a Waiter lists, and how long each name can be.
const maxUnknownNames, maxUnknownLength = 4, 64

// Waiter describes a request for operators.
func (q *Queue) Waiter(now time.Time, r *Request) allocator.Waiter {
	c, names := r.Client, q.cluster.Names
	w := allocator.Waiter{Framework: c.Framework.ID, Since: r.Since, Wants: r.wants(names), Kept: c.Node.Kept.ByName(names)}
	w.Code, w.Text = q.WhyWaiting(now, r)
	return w
}

func (r *Request) wants(n *vector.Names) map[string]float64 {
	sum, unknown := make(map[string]float64), 0
	for _, p := range r.asked {
		for name, amount := range p.Amounts.All() {
			_, known := n.Index[name]
			if _, listed := sum[name]; !known && !listed && name != "ports" {
				if unknown == maxUnknownNames || len(name) > maxUnknownLength {
					continue
				}
				unknown++
			}
			sum[name] += amount.Float() * float64(p.Count)
		}
	}
	return sum
}

// WhyWaiting describes the state of a request.
func (q *Queue) WhyWaiting(now time.Time, r *Request) (allocator.ReasonCode, string) {
	if r.deferred != nil {
		return ReasonTooMany, fmt.Sprintf(
			"The principal has more than %d requests. Nothing is kept for this one until older ones are withdrawn.", MaxRequestsEach)
	}
	switch r.State {
	case inactive:
		if r.Client.Suppressed {
			return allocator.ReasonSuppressed, "Nothing is kept for the request while the framework suppresses offers."
		}
		return allocator.ReasonInactive, "Nothing is kept for the request while the framework is disconnected."
	case Uncontended:
		return allocator.ReasonNothingFree, "No other framework wants offers, so this one is offered whatever becomes free."
	case overShare:
		return allocator.ReasonShare, "The role has its fair share, so nothing is kept for the request."
	case inadmissible:
		if r.exceedsLimit() {
			return allocator.ReasonQuotaLimit, "The request is larger than the role's quota limit."
		}
		return ReasonNeverFits, fmt.Sprintf(
			"The request wouldn't fit even if all suitable agents were idle, or it has more than %d different tasks. Nothing is kept for it.", maxShapes)
	case backingOff:
		until, scope := q.pauseOf(r)
		left := max(until.Sub(now), 0)
		if scope == largeRequests {
			return ReasonBackingOff, fmt.Sprintf(
				"The request is larger than what is left of the role's fair share. For another %s, room is kept only for requests that fit into that.", left.Round(time.Second))
		}
		return ReasonBackingOff, fmt.Sprintf(
			"Resources were kept for a request that didn't use them. Nothing is kept for another %s.", left.Round(time.Second))
	case keeping:
		return ReasonKeeping, "Resources are kept for the request as they become free, until it fits."
	case atShare:
		return ReasonKeeping, "The role's whole fair share is kept for the request. The rest has to come from ordinary offers."
	case offered:
		return reasonOffered, "The framework has been offered what it asked for."
	default:
		return allocator.ReasonShare, "The allocator will look at the request in its next cycle."
	}
}
