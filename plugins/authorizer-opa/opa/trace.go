package opa

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/open-policy-agent/opa/v1/ast"
	"github.com/open-policy-agent/opa/v1/rego"
	"github.com/open-policy-agent/opa/v1/storage"
	"github.com/open-policy-agent/opa/v1/topdown"
)

// Limits for the output.
const (
	maxTraceLines = 2000
	maxTried      = 20  // rules evaluated by a single rule
	maxShown      = 120 // characters of a value
)

// trace records which rules an evaluation tried, and their results.
type trace struct {
	policy *policy
	input  ast.Value
	roots  []*attempt
	// of has the attempt that each query belongs to, by query ID. That's the query for the rule's own body
	// and those nested in it.
	of map[uint64]*attempt
}

// attempt is one evaluation of a rule.
type attempt struct {
	rule  *ast.Rule
	tried []*attempt
	// found are the rule's values. It's empty if the rule doesn't match.
	found []string
	// failed is the last condition that was reached and wasn't true. values are the values in it.
	failed *ast.Expr
	values []string
}

func (p *policy) newTrace() *trace { return &trace{policy: p, of: map[uint64]*attempt{}} }

// options enables tracing. It disables optimizations, so that all rules are evaluated, even those that OPA
// knows can't apply.
func (t *trace) options() []rego.EvalOption {
	return []rego.EvalOption{rego.EvalQueryTracer(t), rego.EvalRuleIndexing(false), rego.EvalEarlyExit(false)}
}

// Enabled implements topdown.QueryTracer.
func (t *trace) Enabled() bool { return true }

// Config implements topdown.QueryTracer.
func (t *trace) Config() topdown.TraceConfig { return topdown.TraceConfig{PlugLocalVars: true} }

// TraceEvent implements topdown.QueryTracer.
func (t *trace) TraceEvent(e topdown.Event) {
	switch node := e.Node.(type) {
	case *ast.Rule:
		switch e.Op {
		case topdown.EnterOp:
			t.enter(e, node)
		case topdown.ExitOp:
			if a := t.of[e.QueryID]; a != nil {
				a.found = append(a.found, foundBy(e, node))
			}
		}
	case *ast.Expr:
		a := t.of[e.QueryID]
		// If something nested in a condition fails, report the condition itself.
		if a != nil && e.Op == topdown.FailOp && slices.ContainsFunc(a.rule.Body, func(x *ast.Expr) bool { return x == node }) {
			if a.failed == nil || node.Index >= a.failed.Index {
				a.failed, a.values = node, t.valuesIn(e, source(node))
			}
		}
	default:
		if e.Op == topdown.EnterOp {
			t.of[e.QueryID] = t.of[e.ParentID]
		}
	}
}

func (t *trace) enter(e topdown.Event, rule *ast.Rule) {
	a := &attempt{rule: rule}
	if parent := t.of[e.ParentID]; parent != nil {
		parent.tried = append(parent.tried, a)
	} else {
		t.roots, t.input = append(t.roots, a), e.Input().Value
	}
	t.of[e.QueryID] = a
}

// foundBy returns the rule's value.
func foundBy(e topdown.Event, rule *ast.Rule) string {
	switch {
	case rule.Head.Key != nil:
		return shown(e.Plug(rule.Head.Key))
	case rule.Head.Value != nil:
		return shown(e.Plug(rule.Head.Value))
	}
	return "true"
}

// source returns a condition as it's written in the policy.
func source(e *ast.Expr) string {
	if l := e.BaseCogeneratedExpr().Location; l != nil && len(l.Text) > 0 {
		return string(l.Text)
	}
	return e.String()
}

// valuesIn returns the values of the input, data and variables in a condition.
func (t *trace) valuesIn(e topdown.Event, text string) []string {
	body, err := ast.ParseBodyWithOpts(text, ast.ParserOptions{RegoVersion: ast.RegoV1})
	if err != nil {
		return nil
	}
	var out []string
	say := func(name, value string) {
		if line := name + " is " + value; !slices.Contains(out, line) {
			out = append(out, line)
		}
	}
	ast.WalkRefs(body, func(ref ast.Ref) bool {
		if known := ref.ConstantPrefix(); len(known) > 1 {
			if value := t.lookUp(e, known); value != "" {
				say(known.String(), value)
			}
		}
		return false
	})
	ast.WalkVars(body, func(v ast.Var) bool {
		for rewritten, meta := range e.LocalMetadata {
			if value := e.Locals.Get(rewritten); meta.Name == v && value != nil {
				say(string(v), shown(ast.NewTerm(value)))
			}
		}
		return false
	})
	return out
}

// lookUp returns the value of a reference to the input or to data. It returns "" for references to rules.
func (t *trace) lookUp(e topdown.Event, ref ast.Ref) string {
	switch {
	case ref[0].Equal(ast.InputRootDocument) && e.Input() != nil:
		v, err := e.Input().Value.Find(ref[1:])
		if err != nil {
			return "undefined"
		}
		return shown(ast.NewTerm(v))
	case ref[0].Equal(ast.DefaultRootDocument):
		path, err := storage.NewPathForRef(ref)
		if err != nil {
			return ""
		}
		plain, err := storage.ReadOne(context.Background(), t.policy.store, path)
		if err != nil {
			return ""
		}
		if v, err := ast.InterfaceToValue(plain); err == nil {
			return shown(ast.NewTerm(v))
		}
	}
	return ""
}

// shown formats a value, and cuts it off if it's long.
func shown(t *ast.Term) string {
	text := []rune(t.String())
	if len(text) > maxShown {
		return string(text[:maxShown]) + "…"
	}
	return string(text)
}

// lines returns the rules for the action, in order, each with its result or the condition that isn't met.
func (t *trace) lines(ctx context.Context) []string {
	var out []string
	for _, a := range t.forThisAction(ctx, t.roots, map[*ast.Rule]bool{}) {
		out = t.attemptLines(out, a, "")
	}
	if len(out) > maxTraceLines {
		out = append(out[:maxTraceLines], fmt.Sprintf("… and %d more lines", len(out)-maxTraceLines))
	}
	return out
}

func (t *trace) attemptLines(out []string, a *attempt, indent string) []string {
	head := fmt.Sprintf("%s%s at %s: ", indent, t.name(a.rule), a.rule.Location)
	switch {
	case a.rule.Default:
		return append(out, head+"is "+strings.Join(a.found, ", ")+" by default")
	case len(a.found) == 0:
		out = append(out, head+"doesn't match")
	case slices.Equal(a.found, []string{"true"}):
		out = append(out, head+"matches")
	default:
		out = append(out, head+"returns "+strings.Join(slices.Compact(a.found), ", "))
	}
	if a.failed != nil && len(a.found) == 0 {
		text, _, more := strings.Cut(source(a.failed), "\n")
		if more {
			text += " …"
		}
		out = append(out, fmt.Sprintf("%s    line %d: %s", indent, a.failed.Loc().Row, text))
		for _, v := range a.values {
			out = append(out, indent+"        "+v)
		}
	}
	for i, tried := range a.tried {
		if i == maxTried {
			out = append(out, fmt.Sprintf("%s    … and %d more rules", indent, len(a.tried)-i))
			break
		}
		out = t.attemptLines(out, tried, indent+"    ")
	}
	return out
}

// name returns the rule's name, with its package if that isn't the entry package.
func (t *trace) name(r *ast.Rule) string {
	name := r.Head.Ref().GroundPrefix().String()
	if r.Module == nil {
		return name
	}
	if pkg := strings.TrimPrefix(r.Module.Package.Path.String(), "data."); pkg != t.policy.entry {
		return "data." + pkg + "." + name
	}
	return name
}
