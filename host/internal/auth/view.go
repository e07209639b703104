package auth

import (
	"context"
	"encoding/json"
	"iter"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// View selects the objects that a principal may see. Use it for one request; it is not safe for concurrent use.
type View struct {
	control   *Control
	who       Principal
	action    authorizer.Action
	all       bool
	predicate *authorizer.Predicate // nil if the authorizer must be asked about each object
	second    Second                // nil unless it must be asked about each object, too
	err       error
	// fields are those that the authorizer needs in that revision. Empty means all.
	fields     []string
	revision   string
	validUntil time.Time
}

// View returns a View of the objects that a principal may see. The error is an *UnavailableError or ctx's.
func (c *Control) View(ctx context.Context, who Principal, action authorizer.Action) (*View, error) {
	v := &View{control: c, who: who, action: action}
	if c.auth == nil {
		v.all = true
		return secondIn(ctx).narrow(ctx, v)
	}
	answer, ok := c.cache.filter(who, action)
	if !ok {
		var err error
		asked := c.Generation()
		if answer, err = c.filter(ctx, who, action); err != nil {
			return nil, err
		}
		c.cache.put(asked, who, action, answer)
	}
	v.fields, v.revision, v.validUntil = answer.Fields, answer.Revision, answer.ValidUntil
	if !answer.NeedsBatch {
		v.predicate = &answer.Predicate
		v.all = answer.Predicate.Op == authorizer.True
	}
	return secondIn(ctx).narrow(ctx, v)
}

// Sees reports whether a principal may see an object. The error is an *UnavailableError or ctx's.
func (c *Control) Sees(ctx context.Context, who Principal, action authorizer.Action, object Object) (bool, error) {
	v, err := c.View(ctx, who, action)
	if err != nil {
		return false, err
	}
	return v.Allows(ctx, object), v.Err()
}

// All reports whether the principal may see everything.
func (v *View) All() bool { return v.all }

// Condition returns a text that is the same only for Views that select the same objects. There is none if the authorizer
// must be asked about each object.
func (v *View) Condition() (text string, ok bool) {
	if v.all || v.predicate == nil {
		return "", v.all
	}
	encoded, err := json.Marshal(v.predicate)
	return string(encoded), err == nil
}

// Err returns the first error of Allows and Select, an *UnavailableError, or nil.
func (v *View) Err() error { return v.err }

// Allows reports whether the principal may see an object. If the authorizer doesn't answer, it returns false, and Err
// returns the error.
func (v *View) Allows(ctx context.Context, object Object) bool {
	if v.all {
		return true
	}
	if v.predicate != nil {
		return v.predicate.Eval(object)
	}
	answer, err := v.ask(ctx, []Object{object})
	if err != nil {
		v.err = err
		return false
	}
	return answer.Decisions[0].Allowed
}

// Select returns the values that the principal may see, in the same order. If the authorizer stops answering, the
// sequence ends early, and v.Err returns the error.
func Select[T any](ctx context.Context, v *View, values iter.Seq[T], object func(T) Object) iter.Seq[T] {
	if v.all {
		return values
	}
	if v.predicate != nil {
		return func(yield func(T) bool) {
			for x := range values {
				if v.predicate.Eval(object(x)) && !yield(x) {
					return
				}
			}
		}
	}
	return func(yield func(T) bool) { selectBatches(ctx, v, values, object, yield) }
}

// selectBatches is Select for policies without a predicate. It asks the authorizer about many values at once.
func selectBatches[T any](ctx context.Context, v *View, values iter.Seq[T], object func(T) Object, yield func(T) bool) {
	held := make([]T, 0, batch)
	objects := make([]Object, 0, batch)
	flush := func() bool {
		if len(held) == 0 {
			return true
		}
		answer, err := v.askBatch(ctx, objects)
		if err != nil {
			v.err = err
			return false
		}
		for i, x := range held {
			if answer.Decisions[i].Allowed && !yield(x) {
				return false
			}
		}
		held, objects = held[:0], objects[:0]
		return true
	}
	for x := range values {
		held, objects = append(held, x), append(objects, object(x))
		if len(held) == batch && !flush() {
			return
		}
	}
	flush()
}
