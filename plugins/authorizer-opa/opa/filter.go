package opa

import (
	"context"
	"errors"
	"fmt"

	"github.com/open-policy-agent/opa/v1/rego"

	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// Filter implements authorizer.Authorizer. It partially evaluates the policy for the subject and the
// action. The remaining conditions on the object become the predicate.
func (a *Authorizer) Filter(ctx context.Context, r authorizer.FilterRequest) (authorizer.FilterAnswer, error) {
	p, err := a.active()
	if err != nil {
		return authorizer.FilterAnswer{}, err
	}
	info, err := action(r.Action)
	if err != nil {
		return authorizer.FilterAnswer{}, err
	}
	answer, left, err := p.predicate(ctx, r.Subject, r.Action)
	if err != nil {
		return answer, err
	}
	if answer.NeedsBatch {
		if rest := p.residualFor(ctx, r.Subject, info); rest != nil {
			answer.Fields = rest.fields
		}
		if left != nil && (r.Action == authorizer.RegisterFramework || r.Action == authorizer.RunTask) {
			answer.Constants = constants(left)
		}
	} else {
		a.shadow.follow(shadowed{by: p, request: authorizer.Request{Subject: r.Subject, Action: r.Action}, filter: answer.Predicate})
	}
	a.decisions.Filtered(r, answer)
	return answer, nil
}

// predicate returns an answer with a predicate or NeedsBatch, and what partial evaluation has left, if it worked.
func (p *policy) predicate(ctx context.Context, s authorizer.Subject, name authorizer.Action) (authorizer.FilterAnswer, *rego.PartialQueries, error) {
	answer := authorizer.FilterAnswer{Revision: p.revision, ValidUntil: p.validUntil()}
	left, err := p.partial(ctx, s, name, kindOf(name))
	var panicked *panicError
	if err != nil && !errors.As(err, &panicked) && !errors.Is(err, errExcused) && !errors.Is(err, errExport) && !errors.Is(err, errCatchAll) {
		return answer, nil, fmt.Errorf("filter %s: %w", name, err)
	}
	if err == nil {
		err = p.inexact
	}
	if err == nil {
		answer.Predicate, err = newTranslation(left.Support).queries(left.Queries)
	}
	if err == nil {
		err = answer.Predicate.Validate()
	}
	if err != nil {
		answer.NeedsBatch, answer.Why = true, err.Error()
		answer.Predicate = authorizer.Predicate{}
	}
	return answer, left, nil
}

// partial evaluates the policy for a subject and an action, with the object unknown.
func (p *policy) partial(ctx context.Context, s authorizer.Subject, name authorizer.Action, kind authorizer.Kind) (left *rego.PartialQueries, err error) {
	defer func() {
		if x := recover(); x != nil {
			left, err = nil, &panicError{x}
		}
	}()
	if name == authorizer.ExportVolume {
		return nil, errExport
	}
	if name == authorizer.ChangeCluster {
		return nil, errCatchAll
	}
	if p.byMembership(kind) && len(p.excused(ctx, subjectTerm(s), name)) > 0 {
		return nil, errExcused
	}
	if name == authorizer.GetEndpointWithPath && p.readsAccess {
		return p.partialEndpoint(ctx, subjectTerm(s))
	}
	return p.filter.Partial(ctx, rego.EvalParsedInput(input(subjectTerm(s), name, kind, nil)))
}

// panicError is a panic in OPA. There are policies that OPA can evaluate for an object, but not partially:
// for example, those that look up a list containing a field of the object in another list.
type panicError struct{ value any }

func (e *panicError) Error() string {
	return fmt.Sprintf("OPA can't partially evaluate the policies: %v", e.value)
}
