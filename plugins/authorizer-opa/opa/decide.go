package opa

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/open-policy-agent/opa/v1/ast"
	"github.com/open-policy-agent/opa/v1/rego"

	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// answer decides on a request's objects. It also returns the objects, because a request without any gets a
// default one.
func (p *policy) answer(ctx context.Context, r authorizer.Request) (authorizer.Answer, []authorizer.Object, error) {
	info, err := action(r.Action)
	if err != nil {
		return authorizer.Answer{}, nil, err
	}
	objects := r.Objects
	if len(objects) == 0 {
		objects = []authorizer.Object{{Kind: info.Object}}
	}
	answer := authorizer.Answer{Revision: p.revision, ValidUntil: p.validUntil(), Decisions: make([]authorizer.Decision, len(objects))}
	if r.Filtering {
		if rest := p.residualFor(ctx, r.Subject, info); rest != nil {
			return answer, objects, rest.decide(ctx, objects, answer.Decisions)
		}
	}
	subject, allowed := subjectTerm(r.Subject), p.shortcut(ctx, r, info.Object)
	for i, o := range objects {
		if allowed != nil && o.Kind == info.Object && allowed.Eval(authorizer.FieldsOf(o.Fields)) {
			answer.Decisions[i].Allowed = true
			continue
		}
		if answer.Decisions[i], err = p.decideOn(ctx, subject, r.Action, o); err != nil {
			return authorizer.Answer{}, nil, fmt.Errorf("decide %s: %w", r.Action, err)
		}
	}
	return answer, objects, nil
}

// action returns the documentation of an action, or an error if it doesn't exist.
func action(name authorizer.Action) (authorizer.ActionInfo, error) {
	info, ok := authorizer.ActionByName(string(name))
	if !ok {
		return info, sdk.Errorf(sdk.InvalidArgument, "unknown action %q%s", name, meant(string(name), actionNames()))
	}
	return info, nil
}

// decideOn evaluates the policy for one object.
func (p *policy) decideOn(ctx context.Context, subject *ast.Term, action authorizer.Action, o authorizer.Object, opts ...rego.EvalOption) (authorizer.Decision, error) {
	if action == authorizer.ExportVolume {
		return p.decideExport(ctx, subject, o, opts...)
	}
	if action == authorizer.ChangeCluster {
		return p.decideClusterChange(ctx, subject, o, opts...)
	}
	r, err := p.evaluate(ctx, subject, action, o, opts...)
	if err != nil {
		return authorizer.Decision{}, err
	}
	return p.conclude(ctx, subject, action, o, r), nil
}

// conclude turns the values of the rules into a decision.
func (p *policy) conclude(
	ctx context.Context, subject *ast.Term, action authorizer.Action, o authorizer.Object, r entryValues,
) authorizer.Decision {
	switch {
	case p.byMembership(o.Kind):
		return p.memberDecision(ctx, subject, action, o, r.deny)
	case len(r.deny) > 0:
		return authorizer.Decision{Reason: strings.Join(r.deny, "; ")}
	case !r.allow:
		return authorizer.Decision{Reason: fmt.Sprintf("no rule in package %s allows %s", p.entry, action)}
	}
	return authorizer.Decision{Allowed: true, Reason: strings.Join(r.reason, "; ")}
}

// entryValues are the values of the rules allow, deny and reason.
type entryValues struct {
	allow        bool
	deny, reason []string
}

func (p *policy) evaluate(ctx context.Context, subject *ast.Term, action authorizer.Action, o authorizer.Object, opts ...rego.EvalOption) (entryValues, error) {
	object, err := fieldsTerm(o.Fields)
	if err != nil {
		return entryValues{}, err
	}
	opts = append(opts, rego.EvalParsedInput(input(subject, action, o.Kind, object)))
	results, err := p.decide.Eval(ctx, opts...)
	if err != nil {
		return entryValues{}, err
	}
	if len(results) != 1 {
		return entryValues{}, fmt.Errorf("the policy returned %d results, want 1", len(results))
	}
	b := results[0].Bindings
	allow, _ := b["allow"].([]any)
	return entryValues{allow: len(allow) == 1 && allow[0] == true, deny: texts(b["deny"]), reason: texts(b["reason"])}, nil
}

// input returns the input document for the policies. object is nil if it's unknown.
func input(subject *ast.Term, action authorizer.Action, kind authorizer.Kind, object *ast.Term) ast.Value {
	items := [][2]*ast.Term{
		{ast.StringTerm("subject"), subject},
		{ast.StringTerm("action"), ast.StringTerm(string(action))},
		{ast.StringTerm("access"), accessTerm(action, object)},
		{ast.StringTerm("kind"), ast.StringTerm(string(kind))},
	}
	if object != nil {
		items = append(items, [2]*ast.Term{ast.StringTerm("object"), object})
	}
	return ast.NewObject(items...)
}

func subjectTerm(s authorizer.Subject) *ast.Term {
	claims := ast.NewObject()
	for k, v := range s.Claims {
		claims.Insert(ast.StringTerm(k), ast.StringTerm(v))
	}
	groups := make([]*ast.Term, len(s.Groups))
	for i, g := range s.Groups {
		groups[i] = ast.StringTerm(g)
	}
	o := ast.NewObject(
		[2]*ast.Term{ast.StringTerm("groups"), ast.ArrayTerm(groups...)},
		[2]*ast.Term{ast.StringTerm("authenticated"), ast.BooleanTerm(s.Authenticated)},
		[2]*ast.Term{ast.StringTerm("claims"), ast.NewTerm(claims)},
	)
	if s.Principal != "" {
		o.Insert(ast.StringTerm("principal"), ast.StringTerm(s.Principal))
	}
	return ast.NewTerm(o)
}

func fieldsTerm(fields map[string]any) (*ast.Term, error) {
	if fields == nil {
		return ast.ObjectTerm(), nil
	}
	v, err := ast.InterfaceToValue(fields)
	if err != nil {
		return nil, fmt.Errorf("convert the object's fields: %w", err)
	}
	return ast.NewTerm(v), nil
}

// texts returns the strings of a set, sorted. It formats values that aren't strings.
func texts(v any) []string {
	values, _ := v.([]any)
	out := make([]string, 0, len(values))
	for _, x := range values {
		if s, ok := x.(string); ok {
			out = append(out, s)
		} else {
			out = append(out, fmt.Sprint(x))
		}
	}
	slices.Sort(out)
	return out
}
