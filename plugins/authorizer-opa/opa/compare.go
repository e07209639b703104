package opa

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"

	lru "github.com/hashicorp/golang-lru/v2"
	"github.com/open-policy-agent/opa/v1/rego"

	"github.com/mezzo-cluster/mezzo/plugins/authorizer-opa/decisionlog"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// worthPredicate is how many times the whole policy is evaluated for one subject and action before a faster filter is built for them.
const worthPredicate = 16

// comparer compares a policy's decisions with those that another policy logged. It is safe for concurrent use.
type comparer struct {
	*policy
	needs map[authorizer.Action]func() needs
	// decisions are keyed by the parts of the input that the rules read.
	decisions *lru.Cache[[sha256.Size]byte, authorizer.Decision]
	askers    *lru.Cache[[sha256.Size]byte, *asker]
}

// asker caches the filter for one subject and action.
type asker struct {
	evaluations atomic.Int64
	filter      atomic.Pointer[authorizer.FilterAnswer]
	rest        atomic.Pointer[residual] // the residual policy; set only if the filter has no predicate
}

// newComparer returns a comparer that caches filters for the given number of subjects.
func newComparer(p *policy, subjects int) *comparer {
	c := &comparer{policy: p, needs: map[authorizer.Action]func() needs{}}
	c.decisions, _ = lru.New[[sha256.Size]byte, authorizer.Decision](8 * subjects) // the sizes are valid
	c.askers, _ = lru.New[[sha256.Size]byte, *asker](subjects)
	for _, a := range authorizer.Actions() {
		c.needs[a.Action] = sync.OnceValue(func() needs { return p.needsOf(a.Action) })
	}
	return c
}

// compare returns how the policy would change the decision in a log entry.
func (c *comparer) compare(ctx context.Context, e *decisionlog.Entry) authorizer.Difference {
	if c.needs[e.Input.Action] == nil {
		return difference(e, authorizer.Uncertain, "this version doesn't know the action")
	}
	n, with := c.needs[e.Input.Action](), c.compareDecision
	if e.Result.Allowed == nil {
		with = c.compareFilter
	}
	change, reason := with(ctx, e, n)
	if why := doubt(e, n); why != "" {
		if change == authorizer.NewlyDenied || change == authorizer.NewlyAllowed {
			why += fmt.Sprintf("; it may be %s: %s", change, reason)
		}
		change, reason = authorizer.Uncertain, why
	}
	return difference(e, change, reason)
}

// doubt returns why replaying an entry may give the wrong result, or "" if the replay is reliable.
func doubt(e *decisionlog.Entry, n needs) string {
	unknown := e.Unknown()
	if e.Result.Allowed != nil {
		unknown = append(unknown, addedLater(e)...)
	}
	for _, path := range unknown {
		if overlaps(n.input, path) {
			return fmt.Sprintf("the new policies read input.%s, which isn't known", path)
		}
	}
	switch {
	case n.outside != "":
		return "the new policies call " + n.outside + ", whose result may have been different"
	case n.clock && e.Timestamp.IsZero():
		return "the new policies read the time, which isn't known"
	}
	return ""
}

func (c *comparer) compareDecision(ctx context.Context, e *decisionlog.Entry, n needs) (change, reason string) {
	d, err := c.decideAgain(ctx, e, n)
	switch was := *e.Result.Allowed; {
	case err != nil && was && ctx.Err() == nil:
		return authorizer.NewlyDenied, "the new policies fail: " + err.Error()
	case err != nil:
		return authorizer.Uncertain, "the new policies fail: " + err.Error()
	case d.Allowed == was:
		return "", ""
	case was:
		return authorizer.NewlyDenied, d.Reason
	}
	return authorizer.NewlyAllowed, cmp.Or(d.Reason, "was denied: "+cmp.Or(e.Result.Reason, "no reason given"))
}

// decideAgain returns the new policy's decision for an entry, from a cache or a filter if possible. If the decision is
// the same as the logged decision, its Reason may be empty.
func (c *comparer) decideAgain(ctx context.Context, e *decisionlog.Entry, n needs) (authorizer.Decision, error) {
	in, object := &e.Input, authorizer.Object{Kind: e.Input.Kind, Fields: e.Input.Object}
	if n.clock {
		return c.decideOn(ctx, subjectTerm(in.Subject), in.Action, object, rego.EvalTime(e.Timestamp))
	}
	who, a := c.askerOf(e)
	if !n.conflicts && c.deterministic && in.Kind == kindOf(in.Action) && c.agrees(ctx, who, a, e) {
		return authorizer.Decision{Allowed: *e.Result.Allowed}, nil
	}
	read := []any{who[:], in.Kind}
	for _, path := range n.input {
		if within(path, "object") || path == "" {
			read = append(read, valueAt(map[string]any{"object": in.Object}, path))
		}
	}
	key := hashOf(read)
	if d, ok := c.decisions.Get(key); ok {
		return d, nil
	}
	if a.evaluations.Add(1) == worthPredicate && !n.conflicts {
		_, _ = c.filterOf(ctx, e, a) // on error, evaluate the whole policy
	}
	d, err := c.decideOn(ctx, subjectTerm(in.Subject), in.Action, object)
	if d.Reason = fmt.Sprintf("%.1000s", d.Reason); err == nil {
		c.decisions.Add(key, d)
	}
	return d, err
}

// agrees reports whether the cached predicate or residual policy gives the logged result. Both are faster than the whole policy.
func (c *comparer) agrees(ctx context.Context, who [sha256.Size]byte, a *asker, e *decisionlog.Entry) bool {
	if f := a.filter.Load(); f != nil && !f.NeedsBatch {
		return f.Predicate.Eval(authorizer.FieldsOf(e.Input.Object)) == *e.Result.Allowed
	}
	rest := a.rest.Load()
	if rest == nil {
		return false
	}
	read, fields := []any{"residual", who[:]}, map[string]any{}
	for _, path := range rest.fields {
		if name, _, _ := strings.Cut(path, "."); e.Input.Object[name] != nil {
			read, fields[name] = append(read, path, valueAt(e.Input.Object, path)), e.Input.Object[name]
		}
	}
	key := hashOf(read)
	d, known := c.decisions.Get(key)
	if !known {
		one := make([]authorizer.Decision, 1)
		if rest.decide(ctx, []authorizer.Object{{Fields: fields}}, one) != nil {
			return false
		}
		d = one[0]
		c.decisions.Add(key, d)
	}
	return d.Allowed == *e.Result.Allowed
}

// compareFilter compares the logged list filter with the new one. It has no objects to test, so it can only be sure of
// a change if one of the filters passes all objects or none.
func (c *comparer) compareFilter(ctx context.Context, e *decisionlog.Entry, n needs) (change, reason string) {
	switch {
	case n.clock:
		return authorizer.Uncertain, "the new policies read the time, so their filter may have been different"
	case e.Revision == c.revision:
		return "", ""
	}
	_, a := c.askerOf(e)
	f, err := c.filterOf(ctx, e, a)
	if err != nil {
		return authorizer.Uncertain, "the new policies fail: " + err.Error()
	}
	was, is := e.Result, decisionlog.ResultOf(f.Predicate)
	reason = fmt.Sprintf("the filter passes %s of the objects instead of %s", is.Filter, was.Filter)
	switch {
	case f.NeedsBatch:
		return authorizer.Uncertain, "the new policies decide about each object, and a filter names none"
	case was.Filter == is.Filter && was.Digest == is.Digest:
		return "", ""
	case was.Filter == is.Filter && was.Digest == "":
		return authorizer.Uncertain, "the log doesn't say which objects the filter passed"
	case was.Filter == is.Filter:
		return authorizer.Uncertain, "the filter has other conditions"
	case was.Filter == "all" || is.Filter == "none":
		return authorizer.NewlyDenied, reason
	}
	return authorizer.NewlyAllowed, reason
}

func (c *comparer) askerOf(e *decisionlog.Entry) (key [sha256.Size]byte, a *asker) {
	key = hashOf([]any{e.Input.Subject, e.Input.Action})
	a, ok := c.askers.Get(key)
	if !ok {
		a = &asker{}
		c.askers.Add(key, a)
	}
	return key, a
}

func (c *comparer) filterOf(ctx context.Context, e *decisionlog.Entry, a *asker) (*authorizer.FilterAnswer, error) {
	if f := a.filter.Load(); f != nil {
		return f, nil
	}
	f, left, err := c.predicate(ctx, e.Input.Subject, e.Input.Action)
	if f.NeedsBatch && left != nil && c.deterministic && c.inexact == nil {
		a.rest.Store(newResidual(ctx, left))
	}
	if err == nil {
		a.filter.Store(&f)
	}
	return &f, err
}

func kindOf(action authorizer.Action) authorizer.Kind {
	info, _ := authorizer.ActionByName(string(action))
	return info.Object
}

func hashOf(values []any) [sha256.Size]byte {
	text, _ := json.Marshal(values) // can't fail: only JSON types
	return sha256.Sum256(text)
}

func valueAt(value any, path string) any {
	for name := range strings.FieldsFuncSeq(path, func(r rune) bool { return r == '.' }) {
		fields, _ := value.(map[string]any)
		value = fields[name]
	}
	return value
}

func difference(e *decisionlog.Entry, change, reason string) authorizer.Difference {
	if change == "" {
		return authorizer.Difference{}
	}
	object := cmp.Or(string(e.Input.Kind), "a list")
	for _, field := range []string{"id", "name", "path", "hostname"} {
		if name, ok := e.Input.Object[field].(string); ok {
			object += " " + name
			break
		}
	}
	if audience, ok := e.Input.Object["audience"].(string); ok {
		object += " for " + audience
	}
	if team, ok := e.Input.Object["team"].(string); ok {
		object += " of team " + team
	}
	short := func(text string) string { return strings.ToValidUTF8(fmt.Sprintf("%.255s", text), "?") }
	return authorizer.Difference{
		Change: change, Principal: short(e.Input.Subject.Principal), Action: short(string(e.Input.Action)), Object: short(object),
		Reason: strings.ToValidUTF8(fmt.Sprintf("%.1000s", reason), "?"),
	}
}
