//go:build linux

package filter

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
)

type verdict int

const (
	undecided verdict = iota
	returned
	accepted
	dropped
)

// tracer simulates how other firewalls' rules would treat a packet. If it doesn't understand a condition, it assumes
// that the packet gets through. So it can miss a rule that drops the packet, but it raises no false alarms.
type tracer struct {
	conn  *nftables.Conn
	rules map[chainKey][]*nftables.Rule
	// path has the names of the chains that the last packet has entered.
	path []string
	// err is set if some rules couldn't be read. The verdicts then mean nothing.
	err error
}

type chainKey struct {
	family       nftables.TableFamily
	table, chain string
}

func newTracer(conn *nftables.Conn) *tracer {
	return &tracer{conn: conn, rules: map[chainKey][]*nftables.Rule{}}
}

func (t *tracer) rulesOf(table *nftables.Table, chain string) []*nftables.Rule {
	key := chainKey{table.Family, table.Name, chain}
	rules, found := t.rules[key]
	if !found {
		var err error
		if rules, err = t.conn.GetRules(table, &nftables.Chain{Name: chain}); err != nil {
			t.err = errors.Join(t.err, fmt.Errorf("list the rules of the chain %s: %w", chain, err))
		}
		t.rules[key] = rules
	}
	return rules
}

// drops reports whether a base chain (one with a hook) drops or rejects a packet.
func (t *tracer) drops(c *nftables.Chain, p packet) bool {
	t.path = nil
	v := t.chain(c.Table, c.Name, p)
	return t.err == nil && (v == dropped || v == undecided && dropsByDefault(c))
}

func dropsByDefault(c *nftables.Chain) bool {
	return c.Policy != nil && *c.Policy == nftables.ChainPolicyDrop
}

func (t *tracer) chain(table *nftables.Table, name string, p packet) verdict {
	const longestPath = 10_000 // the kernel refuses loops, but rules can change while they're read
	if t.path = append(t.path, name); len(t.path) > longestPath {
		return accepted
	}
	for _, r := range t.rulesOf(table, name) {
		switch v := t.rule(table, r, p); v {
		case accepted, dropped:
			return v
		case returned:
			return undecided
		case undecided:
		}
	}
	return undecided
}

func (t *tracer) rule(table *nftables.Table, r *nftables.Rule, p packet) verdict {
	var value []byte // the value that the rule loaded last, or nil if it's unknown
	sure := true
	for _, e := range r.Exprs {
		if v, final := t.act(table, e, p); final {
			if v == dropped && !sure {
				return undecided
			}
			return v
		}
		matches, known := t.test(table, e, value, p)
		if known && !matches {
			return undecided
		}
		if lookup, ok := e.(*expr.Lookup); ok && lookup.IsDestRegSet { // a verdict map, which the tracer can't follow
			return accepted
		}
		sure, value = sure && known, p.load(e, value)
	}
	return undecided
}

// act returns an expression's verdict, if the expression ends its rule.
func (t *tracer) act(table *nftables.Table, e expr.Any, p packet) (_ verdict, final bool) {
	switch e := e.(type) {
	case *expr.Reject:
		return dropped, true
	case *expr.Target:
		return dropped, e.Name == "REJECT"
	case *expr.Verdict:
		switch e.Kind { //nolint:exhaustive // the other verdicts don't appear in rules
		case expr.VerdictAccept:
			return accepted, true
		case expr.VerdictDrop:
			return dropped, true
		case expr.VerdictReturn:
			return returned, true
		case expr.VerdictJump:
			return t.chain(table, e.Chain, p), true
		case expr.VerdictGoto:
			if v := t.chain(table, e.Chain, p); v != undecided {
				return v, true
			}
			return returned, true
		}
	}
	return undecided, false
}

// test reports whether the packet matches an expression, and whether the tracer understood the expression.
func (t *tracer) test(table *nftables.Table, e expr.Any, value []byte, p packet) (matches, known bool) {
	switch e := e.(type) {
	case *expr.Cmp:
		if len(value) < len(e.Data) {
			return false, false
		}
		order := bytes.Compare(value[:len(e.Data)], e.Data)
		return map[expr.CmpOp]bool{
			expr.CmpOpEq: order == 0, expr.CmpOpNeq: order != 0,
			expr.CmpOpLt: order < 0, expr.CmpOpLte: order <= 0, expr.CmpOpGt: order > 0, expr.CmpOpGte: order >= 0,
		}[e.Op], true
	case *expr.Range:
		within := bytes.Compare(value, e.FromData) >= 0 && bytes.Compare(value, e.ToData) <= 0
		return within == (e.Op == expr.CmpOpEq), value != nil
	case *expr.Lookup:
		found, known := t.contains(table, e.SetName, value)
		return found != e.Invert, known
	case *expr.Match:
		return p.matchesExtension(e)
	case *expr.Meta, *expr.Payload, *expr.Ct, *expr.Bitwise, *expr.Counter, *expr.Log, *expr.Target:
		return true, true
	}
	return false, false
}

func (t *tracer) contains(table *nftables.Table, name string, key []byte) (found, known bool) {
	if key == nil {
		return false, false
	}
	set, err := t.conn.GetSetByName(table, name)
	if err != nil {
		return false, false
	}
	elements, err := t.conn.GetSetElements(set)
	if err != nil || len(elements) > 0 && len(elements[0].Key) != len(key) { // lengths can differ if the set's keys have several fields
		return false, false
	}
	// A set stores each interval as a start and an end element. So find the greatest element that's less than or equal to the key.
	var last nftables.SetElement
	for _, e := range elements {
		order := bytes.Compare(e.Key, last.Key)
		if bytes.Compare(e.Key, key) <= 0 && (order > 0 || order == 0 && !e.IntervalEnd) {
			last = e
		}
	}
	return last.Key != nil && !last.IntervalEnd && (set.Interval || bytes.Equal(last.Key, key)), true
}
