package opa

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/open-policy-agent/opa/v1/ast"
	"github.com/open-policy-agent/opa/v1/loader"

	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

var _ authorizer.PolicyTools = (*Authorizer)(nil)

// paths returns the given paths after checking them. If there are none, it returns that of the pushed policies, or else the configured one.
func (a *Authorizer) paths(given []string) ([]string, error) {
	switch pushed := a.unpacked.Load(); {
	case len(given) > 0:
	case pushed != nil:
		given = []string{*pushed}
	case a.config.Policies != "":
		given = []string{a.config.Policies}
	case a.config.takesPushes():
		return nil, sdk.Errorf(sdk.InvalidArgument, "no policies to load: pass their paths, or push some first")
	default:
		return nil, sdk.Errorf(sdk.InvalidArgument, "no policies to load: pass their paths, or set the attribute policies")
	}
	return given, checkPaths(given)
}

// policyAt returns the active policy, or loads the one at the given paths. Both have the shared teams.
func (a *Authorizer) policyAt(ctx context.Context, given []string) (*policy, error) {
	if p := a.current.Load(); p != nil && len(given) == 0 {
		return p, nil
	}
	paths, err := a.paths(given)
	if err != nil {
		return nil, err
	}
	p, err := load(ctx, paths, a.config.Package, time.Now())
	if err == nil {
		p, err = a.withSharedData(ctx, p)
	}
	return p, failedPrecondition(err)
}

// failedPrecondition adds a code to errors in policies.
func failedPrecondition(err error) error {
	if err == nil || sdk.CodeOf(err) != sdk.Unknown {
		return err
	}
	return &sdk.Error{Code: sdk.FailedPrecondition, Err: err}
}

// Explain implements authorizer.PolicyTools.
func (a *Authorizer) Explain(ctx context.Context, o authorizer.ExplainOptions) (authorizer.Explanation, error) {
	p, err := a.policyAt(ctx, o.Paths)
	if err != nil {
		return authorizer.Explanation{}, err
	}
	answer, objects, err := p.answer(ctx, o.Request)
	if err != nil {
		return authorizer.Explanation{}, err
	}
	e := authorizer.Explanation{Answer: answer}
	for i, object := range objects {
		if len(objects) > 1 {
			e.Trace = append(e.Trace, fmt.Sprintf("object %d, %s:", i+1, object.Kind))
		}
		t := p.newTrace()
		if _, err := p.decideOn(ctx, subjectTerm(o.Request.Subject), o.Request.Action, object, t.options()...); err != nil {
			return e, fmt.Errorf("explain %s: %w", o.Request.Action, err)
		}
		e.Trace = append(e.Trace, t.lines(ctx)...)
	}
	return e, nil
}

// errorsIn splits an error of OPA's loader or compiler into its parts.
func errorsIn(err error) []error {
	var many loader.Errors
	var compile ast.Errors
	switch {
	case errors.As(err, &many):
		var out []error
		for _, e := range many {
			out = append(out, errorsIn(e)...)
		}
		return out
	case errors.As(err, &compile):
		out := make([]error, 0, len(compile))
		for _, e := range compile {
			out = append(out, e)
		}
		return out
	}
	return []error{err}
}

// finding converts an error in policies.
func finding(err error) authorizer.Finding {
	f := authorizer.Finding{Severity: authorizer.SeverityError, Code: "policy_error", Message: err.Error()}
	var e *ast.Error
	var m *policyError
	switch {
	case errors.As(err, &m):
		f.Code, f.Message, f.Location = m.code, m.text, location(m.at)
	case errors.As(err, &e):
		f.Code, f.Message, f.Location = e.Code, e.Message, location(e.Location)
		if e.Details != nil && e.Code != ast.ParseErr { // for parse errors, they're just the source line
			f.Message = strings.Join(append([]string{f.Message}, e.Details.Lines()...), "\n")
		}
	}
	return f
}

func location(l *ast.Location) authorizer.Location {
	if l == nil {
		return authorizer.Location{}
	}
	return authorizer.Location{File: l.File, Line: l.Row, Column: l.Col}
}
