package authorizer

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// Eval reports whether the predicate is true for the object. It never fails: the parts that Validate would
// reject are false. It's safe for concurrent use if o is. It allocates only when o does, or when it compares whole
// objects.
func (p *Predicate) Eval(o FieldSource) bool {
	var usual [4]Value // avoids an allocation for predicates of the usual depth
	return p.eval(append(scope(usual[:0]), FieldsValue(o)))
}

// scope has the values that paths can start at: the object, followed by the current elements of the
// enclosing Any, the innermost last.
type scope []Value

func (p *Predicate) eval(s scope) bool {
	switch p.Op {
	case True:
		return true
	case And:
		for i := range p.Of {
			if !p.Of[i].eval(s) {
				return false
			}
		}
		return true
	case Or:
		for i := range p.Of {
			if p.Of[i].eval(s) {
				return true
			}
		}
		return false
	case Not:
		return len(p.Of) == 1 && !p.Of[0].eval(s)
	default:
		return p.evalTerms(s)
	}
}

// evalTerms evaluates the operations that have terms.
func (p *Predicate) evalTerms(s scope) bool {
	var a, b Value
	switch left := s.value(p.Left, &a); {
	case left.kind == 0:
		return false
	case p.Op == Exists:
		return true
	case p.Op == Any:
		return len(p.Of) == 1 && s.any(*left, &p.Of[0])
	default:
		return compare(p.Op, left, s.value(p.Right, &b))
	}
}

func (s scope) any(list Value, p *Predicate) bool {
	switch list.kind {
	case List:
		for i := range list.list.Len() {
			if p.eval(append(s, list.list.At(i))) {
				return true
			}
		}
	case Fields:
		found := false
		inner := slices.Clone(s) // because s would escape through the closure
		list.fields.Each(func(_ string, v Value) bool {
			found = p.eval(append(inner, v))
			return !found
		})
		return found
	}
	return false
}

// value returns the value of a term, or the zero Value if the path doesn't exist. It may use buffer, which must be zero.
// Values are passed by pointer here because copying them would take a large part of a filter's time.
func (s scope) value(t *Term, buffer *Value) *Value {
	switch {
	case t == nil:
		return buffer
	case t.Const.kind != 0:
		return &t.Const
	case t.Up < 0 || t.Up >= len(s):
		return buffer
	}
	v := &s[len(s)-1-t.Up]
	for _, step := range t.Path {
		if v.kind == Fields {
			*buffer = v.fields.Field(step)
		} else {
			*buffer = v.element(step)
		}
		v = buffer
	}
	return v
}

// element returns an element of a list.
func (v Value) element(index string) Value {
	i, err := strconv.Atoi(index)
	if v.kind != List || err != nil || i < 0 || i >= v.list.Len() {
		return Value{}
	}
	return v.list.At(i)
}

func compare(op Op, a, b *Value) bool {
	if b.kind == 0 {
		return false
	}
	texts := a.kind == String && b.kind == String
	switch op {
	case Eq:
		return equalValues(*a, *b)
	case Ne:
		return !equalValues(*a, *b)
	case Lt:
		return compareValues(*a, *b) < 0
	case Le:
		return compareValues(*a, *b) <= 0
	case Gt:
		return compareValues(*a, *b) > 0
	case Ge:
		return compareValues(*a, *b) >= 0
	case Prefix:
		return texts && strings.HasPrefix(a.text, b.text)
	case Suffix:
		return texts && strings.HasSuffix(a.text, b.text)
	case Contains:
		return texts && strings.Contains(a.text, b.text)
	case In:
		return in(*a, *b)
	default:
		return false
	}
}

func in(v, list Value) bool {
	switch list.kind {
	case List:
		for i := range list.list.Len() {
			if equalValues(v, list.list.At(i)) {
				return true
			}
		}
	case Fields:
		found := false
		list.fields.Each(func(_ string, x Value) bool {
			found = equalValues(v, x)
			return !found
		})
		return found
	}
	return false
}

// compareFields compares objects like Rego: entry by entry in the order of their names, first the names,
// then the values.
func compareFields(a, b FieldSource) int {
	x, y := collectFields(a), collectFields(b)
	xs, ys := slices.Sorted(maps.Keys(x)), slices.Sorted(maps.Keys(y))
	for i := range min(len(xs), len(ys)) {
		if c := strings.Compare(xs[i], ys[i]); c != 0 {
			return c
		}
		if c := compareValues(x[xs[i]], y[ys[i]]); c != 0 {
			return c
		}
	}
	return cmp.Compare(len(xs), len(ys))
}

func collectFields(f FieldSource) map[string]Value {
	all := map[string]Value{}
	f.Each(func(name string, v Value) bool {
		all[name] = v
		return true
	})
	return all
}
