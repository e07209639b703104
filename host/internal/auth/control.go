package auth

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/turn"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

const (
	// batch is the maximum number of objects in a request to the authorizer.
	batch = 1000
	// requestSize is the approximate maximum size of a request to the authorizer, in bytes, unless a single object is
	// larger. Plugins accept 16 MiB.
	requestSize = 4 << 20
	// valueSize is roughly how much memory a value in a request takes, not counting its text.
	valueSize = 128
)

// RetryAfter is when clients should retry a request that failed because the authorizer is down.
const RetryAfter = 2 * time.Second

// Control decides what principals may do and see, by asking the authorizer. If the authorizer doesn't answer, nothing
// is allowed. If none is configured, everything is allowed, as in Mesos. It is safe for concurrent use.
type Control struct {
	// Daemon is what denials call the daemon: TheMaster, or "agent NAME". Set it before the first decision.
	Daemon string
	// IsOPA reports whether the authorizer is authorizer-opa. It may be nil.
	IsOPA func() bool

	auth  authorizer.Authorizer
	cache *cache
	// latest is nil while the revision of the policies is unknown.
	latest atomic.Pointer[authorizer.Revision]
	// asking limits each principal to maxAsking requests at the authorizer.
	asking turn.Lines
}

// maxAsking is how many requests of one principal the authorizer may have at a time. Seats at the gate don't suffice: a short call can take a
// policy a second and megabytes, and others would wait for the plugin's CPU time behind a hundred of them.
const maxAsking = 8

// NewControl returns a Control that asks auth. If auth is nil, everything is allowed.
func NewControl(auth authorizer.Authorizer) *Control { return &Control{auth: auth, cache: newCache()} }

// Enabled reports whether there is an authorizer. Agents must check requests even if there is none; see WithSecond.
func (c *Control) Enabled() bool { return c.auth != nil }

// DeniedError means that the authorizer denied a request.
type DeniedError struct {
	Principal Principal
	Action    authorizer.Action
	// Reason is the authorizer's reason. It may be empty.
	Reason string
	// Daemon is the one that refused. Its policies may differ from those of the others.
	Daemon string
}

// TheMaster is what denials call the master.
const TheMaster = "the master"

// Deny returns the error for a request that this daemon refuses.
func (c *Control) Deny(who Principal, action authorizer.Action, reason string) *DeniedError {
	return &DeniedError{Principal: who, Action: action, Reason: reason, Daemon: c.Daemon}
}

// RefusedBy adds the daemon to the text of a denial. It goes last, because programs match how the text begins.
func RefusedBy(daemon, text string) string {
	if daemon == "" {
		return text
	}
	return text + " (refused by " + daemon + ")"
}

// Error returns the principal, the action, the reason and the daemon.
func (e *DeniedError) Error() string {
	text := fmt.Sprintf("Principal '%s' is not authorized to %s", e.Principal, e.Action)
	if e.Reason != "" {
		text += ": " + e.Reason
	}
	return RefusedBy(e.Daemon, text)
}

// UnavailableError means that the authorizer doesn't answer, so nothing can be allowed.
type UnavailableError struct{ Err error }

// Error returns the reason why the authorizer doesn't answer.
func (e *UnavailableError) Error() string {
	return fmt.Sprintf("The authorizer doesn't answer, so the request can't be allowed now: %v", e.Err)
}

// Unwrap returns the cause.
func (e *UnavailableError) Unwrap() error { return e.Err }

// Verdict has the decisions about some objects.
type Verdict struct {
	// Decisions has one decision for each object, in the same order.
	Decisions []authorizer.Decision
	// Revision is the revision of the policies. It is empty without an authorizer.
	Revision string
	// ValidUntil is how long the decisions hold unless the policies change. It may be zero.
	ValidUntil time.Time
	// overruled is set if the master has denied an object that this daemon allows.
	overruled bool
}

// Denied returns the index of the first denied object and the reason. If all are allowed, the index is -1.
func (v Verdict) Denied() (index int, reason string) {
	for i, d := range v.Decisions {
		if !d.Allowed {
			return i, d.Reason
		}
	}
	return -1, ""
}

// Decide decides about each of the objects, which must have the action's kind. Use it for requests that change
// something: only launches can be decided from the cache. The error is an *UnavailableError or ctx's.
func (c *Control) Decide(ctx context.Context, who Principal, action authorizer.Action, objects ...Object) (Verdict, error) {
	v, err := c.ownVerdict(ctx, who, action, objects)
	if err == nil && action == authorizer.RunTask && c.auth != nil {
		v, err = c.withLabelActions(ctx, who, v, objects)
	}
	if err != nil {
		return v, err
	}
	return secondIn(ctx).confirm(ctx, v, action, objects)
}

func (c *Control) ownVerdict(ctx context.Context, who Principal, action authorizer.Action, objects []Object) (Verdict, error) {
	switch {
	case c.auth == nil:
		return allowAll(len(objects), ""), nil
	case len(objects) > many:
		return c.decideMany(ctx, who, action, objects)
	case action == authorizer.RunTask:
		if v, ok := c.cache.repeat(who, objects); ok {
			return v, nil
		}
	}
	return c.ask(ctx, who, action, objects)
}

func allowAll(objects int, revision string) Verdict {
	return Verdict{Decisions: slices.Repeat([]authorizer.Decision{{Allowed: true}}, objects), Revision: revision}
}

// many is the number of objects from which it takes less time to ask for a predicate than to ask about each object.
const many = 100

// decideMany decides about many objects, such as 10,000 tasks of one call. It asks the authorizer which objects it
// allows. It asks again about the first hundred that are denied, to learn why. The others are denied without a reason.
func (c *Control) decideMany(ctx context.Context, who Principal, action authorizer.Action, objects []Object) (Verdict, error) {
	answer, err := c.filter(ctx, who, action)
	if err != nil {
		return Verdict{}, err
	}
	if answer.NeedsBatch {
		return c.ask(ctx, who, action, objects)
	}
	v := Verdict{Decisions: make([]authorizer.Decision, len(objects)), Revision: answer.Revision, ValidUntil: answer.ValidUntil}
	var denied []Object
	var places []int
	for i, o := range objects {
		v.Decisions[i].Allowed = answer.Predicate.Eval(o)
		if !v.Decisions[i].Allowed && len(denied) < many {
			denied, places = append(denied, o), append(places, i)
		}
	}
	if len(denied) == 0 {
		return v, nil
	}
	why, err := c.ask(ctx, who, action, denied)
	if err != nil {
		return Verdict{}, err
	}
	for i, d := range why.Decisions {
		v.Decisions[places[i]] = d
	}
	return v, nil
}

// turn waits until the principal may ask the authorizer. Callers without a name can't be told apart, so they don't wait
// for each other.
func (c *Control) turn(ctx context.Context, who Principal) (release func(), err error) {
	if who.Name == "" {
		return func() {}, nil
	}
	line := who.Name
	if ctx.Value(urgentKey{}) != nil {
		line += "\n" // no name has that
	}
	done, err := c.asking.Take(ctx, line, maxAsking)
	if err != nil {
		return nil, err
	}
	if ctx.Err() != nil {
		done()
		return nil, ctx.Err()
	}
	return func() {
		if ctx.Err() != nil {
			time.AfterFunc(hangUpGrace, done)
		} else {
			done()
		}
	}, nil
}

// hangUpGrace is how long a request counts after its caller has given up. The authorizer can't interrupt all of its work.
const hangUpGrace = 2 * time.Second

// filter asks the authorizer which objects it allows.
func (c *Control) filter(ctx context.Context, who Principal, action authorizer.Action) (authorizer.FilterAnswer, error) {
	release, err := c.turn(ctx, who)
	if err != nil {
		return authorizer.FilterAnswer{}, err
	}
	defer release()
	answer, err := c.auth.Filter(ctx, authorizer.FilterRequest{Subject: subject(who), Action: action})
	if err != nil {
		return answer, unavailable(ctx, err)
	}
	return answer, nil
}

// Check returns an error unless an action on an object is allowed. The error is a *DeniedError, an *UnavailableError or
// ctx's. The revision is that of the policies.
func (c *Control) Check(ctx context.Context, who Principal, action authorizer.Action, object Object) (revision string, err error) {
	v, err := c.Decide(ctx, who, action, object)
	if err != nil {
		return "", err
	}
	i, reason := v.Denied()
	if i < 0 {
		return v.Revision, nil
	}
	denied := c.Deny(who, action, reason)
	if v.overruled {
		denied.Daemon = TheMaster
	}
	return v.Revision, denied
}

// CheckRead checks whether somebody may read an endpoint without an action of its own. The same data can often be read
// with several methods, paths and calls. For policies, the method is always GET, and the path is the one given here.
func (c *Control) CheckRead(ctx context.Context, who Principal, path string) error {
	_, err := c.Check(ctx, who, authorizer.GetEndpointWithPath, &Endpoint{Path: path, Method: http.MethodGet})
	return err
}

// maxReasons limits the total size of a verdict's reasons, because a short call can cause many long ones. Later decisions get no reason.
const maxReasons = 1 << 20

// ask asks the authorizer about objects, with as many requests as necessary. The revision is that of the last answer.
func (c *Control) ask(ctx context.Context, who Principal, action authorizer.Action, objects []Object) (Verdict, error) {
	var all Verdict
	for reasons := 0; len(objects) > 0; {
		answer, err := c.askNext(ctx, who, action, objects)
		if err != nil {
			return Verdict{}, err
		}
		for _, d := range answer.Decisions {
			if reasons += len(d.Reason); reasons > maxReasons {
				d.Reason = ""
			}
			all.Decisions = append(all.Decisions, d)
		}
		all.Revision, all.ValidUntil, objects = answer.Revision, answer.ValidUntil, objects[len(answer.Decisions):]
	}
	return all, nil
}

// askNext asks about as many of the first objects as fit into one request. After each request, other calls of the same
// principal have their turn.
func (c *Control) askNext(ctx context.Context, who Principal, action authorizer.Action, objects []Object) (authorizer.Answer, error) {
	release, err := c.turn(ctx, who)
	if err != nil {
		return authorizer.Answer{}, err
	}
	defer release()
	request, asked := nextRequest(who, action, objects), c.Generation()
	answer, err := c.auth.Authorize(ctx, request)
	if err != nil {
		return answer, unavailable(ctx, err)
	}
	if len(answer.Decisions) != len(request.Objects) {
		return answer, &UnavailableError{Err: fmt.Errorf("it returned %d decisions for %d objects", len(answer.Decisions), len(request.Objects))}
	}
	if action == authorizer.RunTask && !request.Filtering {
		c.cache.putLaunches(asked, who, objects, answer)
	}
	return answer, nil
}

// nextRequest returns a request with as many of the first objects as fit.
func nextRequest(who Principal, action authorizer.Action, objects []Object) (request authorizer.Request) {
	size := 0
	objects = objects[:min(len(objects), batch)]
	request = authorizer.Request{Subject: subject(who), Action: action, Objects: make([]authorizer.Object, 0, len(objects))}
	_, request.Filtering = objects[0].(partial)
	for i, o := range objects {
		fields := fieldMap(o)
		if size += sizeOf(fields, valueSize); i > 0 && size > requestSize {
			break
		}
		request.Objects = append(request.Objects, authorizer.Object{Kind: o.Kind(), Fields: fields})
	}
	return request
}

// sizeOf returns the approximate size of a value in a request, in bytes. It adds overhead for the value and for each one inside it.
func sizeOf(value any, overhead int) int {
	size := overhead
	switch v := value.(type) {
	case string:
		size += len(v)
	case []any:
		for _, x := range v {
			size += sizeOf(x, overhead)
		}
	case map[string]any:
		for name, x := range v {
			size += len(name) + sizeOf(x, overhead)
		}
	}
	return size
}

func unavailable(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return &UnavailableError{Err: err}
}

func subject(who Principal) authorizer.Subject {
	return authorizer.Subject{Principal: who.Name, Groups: who.Groups, Claims: who.Claims, Authenticated: !who.IsAnonymous()}
}

// fieldMap returns an object's fields as they are sent to the authorizer.
func fieldMap(fields authorizer.FieldSource) map[string]any {
	m := map[string]any{}
	if p, ok := fields.(partial); ok {
		for _, path := range p.fields {
			pick(m, p.Object, path)
		}
		return m
	}
	fields.Each(func(name string, v authorizer.Value) bool {
		if v.Present() {
			m[name] = plain(v)
		}
		return true
	})
	return m
}

func plain(v authorizer.Value) any {
	switch v.Kind() {
	case authorizer.Bool:
		return v.Truth()
	case authorizer.Number:
		return v.Number()
	case authorizer.String:
		return v.Text()
	case authorizer.List:
		list := make([]any, v.Items().Len())
		for i := range list {
			list[i] = plain(v.Items().At(i))
		}
		return list
	case authorizer.Fields:
		return fieldMap(v.Fields())
	}
	return nil
}
