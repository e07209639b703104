package auth

import (
	"cmp"
	"context"
	"errors"

	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// Question asks the Control of another daemon about the principal of a request.
type Question struct {
	Action authorizer.Action `json:"action"`
	// Object has the fields of the object to decide about. If it is nil, the question is which objects are allowed.
	Object map[string]any `json:"object"`
}

// Size returns the approximate size of the question's object, in bytes.
func (q Question) Size() int { return sizeOf(q.Object, 16) }

// Opinion answers a Question.
type Opinion struct {
	Allowed bool   `json:"allowed,omitempty"`
	Reason  string `json:"reason,omitempty"`
	// Predicate says which objects are allowed. If it is nil, there has to be a question about each.
	Predicate *authorizer.Predicate `json:"predicate,omitempty"`
}

// Second gets a second opinion.
type Second func(context.Context, Question) (Opinion, error)

type secondKey struct{}

// WithSecond returns a context in which a Control only allows what the second opinion allows, too. That's how the
// master's policies apply to the requests that it passes on to agents.
func WithSecond(ctx context.Context, second Second) context.Context {
	return context.WithValue(ctx, secondKey{}, second)
}

// Forwarded reports whether the master's authorizer decides about a request, too.
func Forwarded(ctx context.Context) bool { return secondIn(ctx) != nil }

// secondIn returns the context's Second, or nil.
func secondIn(ctx context.Context) Second {
	second, _ := ctx.Value(secondKey{}).(Second)
	return second
}

// confirm denies those of the allowed objects that the second opinion denies.
func (s Second) confirm(ctx context.Context, v Verdict, action authorizer.Action, objects []Object) (Verdict, error) {
	for i, d := range v.Decisions {
		if s == nil || !d.Allowed {
			continue
		}
		o, err := s(ctx, Question{Action: action, Object: fieldMap(objects[i])})
		if err != nil {
			return Verdict{}, unavailable(ctx, err)
		}
		if !o.Allowed {
			v.Decisions[i] = authorizer.Decision{Reason: cmp.Or(o.Reason, "the master's policies don't allow it")}
			v.overruled = true
		}
	}
	return v, nil
}

// narrow removes from a view what the second opinion denies.
func (s Second) narrow(ctx context.Context, v *View) (*View, error) {
	if s == nil {
		return v, nil
	}
	o, err := s(ctx, Question{Action: v.action})
	switch {
	case err != nil:
		return nil, unavailable(ctx, err)
	case o.Predicate != nil && o.Predicate.Op == authorizer.True:
	case o.Predicate != nil && v.all:
		v.all, v.predicate = false, o.Predicate
	case o.Predicate != nil && v.predicate != nil:
		v.predicate = new(authorizer.All(*v.predicate, *o.Predicate))
	default:
		v.all, v.predicate, v.second = false, nil, s
	}
	return v, nil
}

// ask decides about objects if there's no predicate.
func (v *View) ask(ctx context.Context, objects []Object) (Verdict, error) {
	if v.second != nil {
		return v.control.Decide(WithSecond(ctx, v.second), v.who, v.action, objects...)
	}
	return v.control.ask(ctx, v.who, v.action, objects)
}

// urgentKey marks the context of a Question.
type urgentKey struct{}

// Opinion answers another daemon's question about a principal. It doesn't wait behind the principal's requests, because the other daemon
// has room for only a few questions, which all principals share.
func (c *Control) Opinion(ctx context.Context, who Principal, q Question) (Opinion, error) {
	ctx = context.WithValue(ctx, urgentKey{}, true)
	info, known := authorizer.ActionByName(string(q.Action))
	if !known {
		return Opinion{}, errors.New("unknown action; upgrade the masters before the agents")
	}
	if q.Object == nil {
		v, err := c.View(ctx, who, info.Action)
		if err != nil {
			return Opinion{}, err
		}
		return Opinion{Predicate: v.predicate}, nil
	}
	v, err := c.Decide(ctx, who, info.Action, described{authorizer.FieldsOf(q.Object), info.Object})
	if err != nil {
		return Opinion{}, err
	}
	return Opinion{Allowed: v.Decisions[0].Allowed, Reason: v.Decisions[0].Reason}, nil
}

// described is an object that another daemon has described.
type described struct {
	authorizer.FieldSource
	kind authorizer.Kind
}

// Kind implements Object.
func (d described) Kind() authorizer.Kind { return d.kind }
