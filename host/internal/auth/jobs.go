package auth

import (
	"context"
	"errors"
	"slices"
	"strings"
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
	switch old := at.Jobs == authorizer.JobsUnknown && action != authorizer.IssueIdentity; {
	case !c.Enabled():
		return uniform(Verdict{}, authorizer.Decision{Allowed: true}, len(objects)), nil
	case old && (c.IsOPA == nil || !c.IsOPA()): // allow: without OPA, a real denial looks the same as a missing allow rule
		return uniform(Verdict{Revision: at.ID}, authorizer.Decision{Allowed: true}, len(objects)), nil
	case old:
		reason, v, err := c.ban(ctx, who, action.Access(""))
		return uniform(v, authorizer.Decision{Allowed: reason == "", Reason: reason}, len(objects)), err
	}
	r, err := c.ruleDirectly(ctx, who, action, objects)
	if at.Jobs == authorizer.JobsUnknown && sdk.CodeOf(err) == sdk.InvalidArgument {
		return uniform(Verdict{Revision: at.ID}, authorizer.Decision{Reason: "the authorizer doesn't know identities; upgrade it"}, len(objects)), nil
	}
	return r, err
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

// ban returns the reason why a principal is banned from all reads or all changes, or "" if there's no ban. authorizer-opa
// 0.1.0 rejects actions that it doesn't know, so as a workaround, ban asks about two unrelated actions that 0.1.0 does
// know. If both are denied for the same reason, that reason must be about the principal rather than the action.
func (c *Control) ban(ctx context.Context, who Principal, access authorizer.Access) (reason string, _ Verdict, _ error) {
	const noAllowRule, separator = "no rule in package ", "; "
	onCluster, onTask := authorizer.PruneImages, authorizer.RunTask
	if access == authorizer.Read {
		onCluster, onTask = authorizer.ViewFlags, authorizer.ViewTask
	}
	first, err := c.Decide(ctx, who, onCluster, Described(authorizer.ClusterKind, nil))
	if denied, why := first.Denied(); err != nil || denied < 0 || strings.HasPrefix(why, noAllowRule) {
		return "", first, err
	}
	own := map[string]any{"user": "nobody", "framework": map[string]any{"principal": who.Name}}
	second, err := c.Decide(ctx, who, onTask, Described(authorizer.TaskKind, own))
	if denied, _ := second.Denied(); err != nil || denied < 0 {
		return "", second, err
	}
	// A reason may quote the action, so replace the actions' names before comparing the reasons.
	others := strings.Split(strings.ReplaceAll(second.Decisions[0].Reason, string(onTask), "this"), separator)
	reasons := strings.Split(strings.ReplaceAll(first.Decisions[0].Reason, string(onCluster), "this"), separator)
	both := slices.DeleteFunc(reasons, func(r string) bool { return !slices.Contains(others, r) })
	return strings.Join(both, separator), first, nil
}
