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

// Ruling is what the policies say about an action of the job scheduler, or about an identity.
type Ruling struct {
	Verdict

	// Filter says which objects are allowed. It's set only if the question named no objects. Even then, it's nil if the
	// caller must ask about each object separately.
	Filter *authorizer.Predicate
	// Jobs says to what extent the deciding policies govern jobs.
	Jobs authorizer.JobRules
}

// Described returns an object that a client has described.
func Described(kind authorizer.Kind, fields map[string]any) Object {
	return described{authorizer.FieldsOf(fields), kind}
}

// Fields returns an object as the authorizer gets it.
func Fields(o Object) map[string]any { return fieldMap(o) }

// revisionLag is how long the notification of a new revision may lag behind the first answer that uses it.
const revisionLag = 100 * time.Millisecond

// Rule authorizes an action that the authorizer may be too old to know. Without objects, it returns a filter. The error
// is an *UnavailableError or ctx's.
func (c *Control) Rule(ctx context.Context, who Principal, action authorizer.Action, objects []Object) (Ruling, error) {
	for range 2 {
		// An answer's meaning depends on whether the policies govern jobs, so both facts must come from the same revision.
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
	case old && (c.IsOPA == nil || !c.IsOPA()): // we can't tell its deny rules from missing allow rules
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

// ban returns the reason why authorizer-opa 0.1.0 denies a principal all reads or all changes, or "" if there is no
// such ban. That version rejects actions that it doesn't know, so ban asks about two unrelated actions that it does
// know. A reason that appears in both decisions must apply to the principal itself.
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
	// A reason may quote the action.
	others := strings.Split(strings.ReplaceAll(second.Decisions[0].Reason, string(onTask), "this"), separator)
	reasons := strings.Split(strings.ReplaceAll(first.Decisions[0].Reason, string(onCluster), "this"), separator)
	both := slices.DeleteFunc(reasons, func(r string) bool { return !slices.Contains(others, r) })
	return strings.Join(both, separator), first, nil
}
