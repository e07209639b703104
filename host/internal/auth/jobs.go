package auth

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// Ruling is an authorization result for a job scheduler action or an identity token.
type Ruling struct {
	Verdict

	// Filter says which objects are allowed. It's nil if the caller passed specific objects, or if the caller must ask
	// about each object separately.
	Filter *authorizer.Predicate
	// Jobs says how much control the policies have over the job scheduler's actions.
	Jobs authorizer.JobRules
}

// Described builds a policy object from a map of fields, such as one that a client sent.
func Described(kind authorizer.Kind, fields map[string]any) Object {
	return described{authorizer.FieldsOf(fields), kind}
}

// Fields returns an object's fields in the form that the authorizer receives.
func Fields(o Object) map[string]any { return fieldMap(o) }

// revisionLag is how long Rule waits to learn of a new policy revision, because a decision can arrive before its revision is announced.
const revisionLag = 100 * time.Millisecond

// Rule authorizes an action that older authorizers may not support. If there are no objects, it returns a filter
// instead of decisions. The error is an *UnavailableError or the context's error.
func (c *Control) Rule(ctx context.Context, who Principal, action authorizer.Action, objects []Object) (Ruling, error) {
	for range 2 {
		// The meaning of an answer depends on revision.Jobs, so retry if the answer comes from a different revision.
		revision := c.Revision()
		if revision.ID != "" || !c.Enabled() {
			r, err := c.ruleAt(ctx, revision, who, action, objects)
			if r.Jobs = revision.Jobs; err != nil || r.Revision == revision.ID {
				return r, err
			}
		}
		time.Sleep(revisionLag)
	}
	return Ruling{}, &UnavailableError{Err: errors.New("the revision of its policies isn't known yet")}
}

func (c *Control) ruleAt(ctx context.Context, at authorizer.Revision, who Principal, action authorizer.Action, objects []Object) (Ruling, error) {
	switch {
	case !c.Enabled():
		return uniform(Verdict{}, authorizer.Decision{Allowed: true}, len(objects)), nil
	case at.Jobs == authorizer.JobsUnknown && action != authorizer.IssueIdentity:
		// This authorizer has no rule against the action. That grants nothing: Ruling.Jobs makes the scheduler decide by membership.
		return uniform(Verdict{Revision: at.ID}, authorizer.Decision{Allowed: true}, len(objects)), nil
	}
	if action == authorizer.ExportVolume {
		return c.ruleExport(ctx, who, objects)
	}
	r, err := c.ruleDirectly(ctx, who, action, objects)
	if at.Jobs == authorizer.JobsUnknown && sdk.CodeOf(err) == sdk.InvalidArgument {
		return uniform(Verdict{Revision: at.ID}, authorizer.Decision{Reason: "the authorizer doesn't know identities; upgrade it"}, len(objects)), nil
	}
	return r, err
}

// ruleExport asks about an export as a stop_job, unless the authorizer is known to apply its rules for that action to exports.
func (c *Control) ruleExport(ctx context.Context, who Principal, objects []Object) (Ruling, error) {
	if c.IsOPA != nil && c.IsOPA() {
		if r, err := c.ruleDirectly(ctx, who, authorizer.ExportVolume, objects); sdk.CodeOf(err) != sdk.InvalidArgument {
			return r, err
		}
	}
	return c.ruleDirectly(ctx, who, authorizer.StopJob, objects)
}

func (c *Control) ruleDirectly(ctx context.Context, who Principal, action authorizer.Action, objects []Object) (Ruling, error) {
	if len(objects) > 0 {
		v, err := c.Decide(ctx, who, action, objects...)
		return Ruling{Verdict: v}, err
	}
	view, err := c.View(ctx, who, action)
	if err != nil {
		return Ruling{}, err
	}
	return Ruling{Verdict: Verdict{Revision: view.revision, ValidUntil: view.validUntil}, Filter: view.predicate}, nil
}

// uniform returns the same decision for each object. Without objects, it returns the decision as a filter.
func uniform(v Verdict, d authorizer.Decision, objects int) Ruling {
	v.Decisions = slices.Repeat([]authorizer.Decision{d}, objects)
	switch {
	case objects > 0:
		return Ruling{Verdict: v}
	case d.Allowed:
		return Ruling{Verdict: v, Filter: &authorizer.Predicate{Op: authorizer.True}}
	}
	return Ruling{Verdict: v, Filter: &authorizer.Predicate{Op: authorizer.False}}
}
