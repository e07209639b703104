package opa

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/open-policy-agent/opa/v1/ast"
	"github.com/open-policy-agent/opa/v1/rego"

	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// residual is what partial evaluation leaves of a policy for one subject and action. If that can't become a predicate, it
// still decides about many objects much faster than the whole policy.
type residual struct {
	// fields are those of the object that it reads.
	fields []string
	// query has a list of inputs, and returns the indexes of those that are allowed.
	query rego.PreparedEvalQuery
}

// maxResiduals limits how many a policy keeps, because clients choose their claims.
const maxResiduals = 64

// residuals has those of a policy by subject and action. A value is nil if there is none.
type residuals struct {
	mu  sync.Mutex
	all map[string]*residual
}

// residualFor returns a residual, or nil if only the whole policy can decide.
func (p *policy) residualFor(ctx context.Context, s authorizer.Subject, action authorizer.ActionInfo) *residual {
	key := string(action.Action) + subjectTerm(s).String()
	p.prepared.mu.Lock()
	r, known := p.prepared.all[key]
	p.prepared.mu.Unlock()
	if known || !p.deterministic || p.inexact != nil {
		return r
	}
	left, err := p.partial(ctx, s, action.Action, action.Object)
	if err != nil {
		return nil
	}
	r = newResidual(context.WithoutCancel(ctx), left)
	p.prepared.mu.Lock()
	defer p.prepared.mu.Unlock()
	if len(p.prepared.all)%maxResiduals == 0 {
		p.prepared.all = map[string]*residual{}
	}
	p.prepared.all[key] = r
	return r
}

func newResidual(ctx context.Context, left *rego.PartialQueries) *residual {
	if slices.ContainsFunc(left.Support, hasDefaultFunction) {
		return nil
	}
	var rules, sets []string
	for _, q := range left.Queries {
		rules = append(rules, "permitted if {\ntrue\n"+q.String()+"\n}\n")
		sets = append(sets, "{mezzo_i | mezzo_input := input[mezzo_i]\n"+forEachInput(q).String()+"\n}")
	}
	module, err := ast.ParseModule(verdictFile, "package "+verdictPackage+"\n"+strings.Join(rules, ""))
	if err != nil {
		return nil
	}
	query := strings.Join(sets, " | ")
	if len(left.Support) > 0 { // they read the input, too. Replacing it takes much longer
		query = "{i | one := input[i]; data." + verdictPackage + ".permitted with input as one}"
	}
	modules := append([]*ast.Module{module}, left.Support...)
	options := []func(*rego.Rego){definedFunction(), rego.Query(query)}
	for i, m := range modules {
		options = append(options, rego.Module(strconv.Itoa(i), m.String()))
	}
	r := &residual{fields: fieldsRead(modules)}
	if r.query, err = rego.New(options...).PrepareForEval(ctx); err != nil || r.fields == nil {
		return nil
	}
	return r
}

// hasDefaultFunction reports whether a module has a function with a default value. Partial evaluation turns `f(x) == "a"` into
// `f(x, "a")`. If "a" is the default, OPA evaluates that as true for every x.
func hasDefaultFunction(m *ast.Module) bool {
	return slices.ContainsFunc(m.Rules, func(r *ast.Rule) bool { return r.Default && len(r.Head.Args) > 0 })
}

// forEachInput returns a query that reads the variable mezzo_input instead of the input.
func forEachInput(query ast.Body) ast.Body {
	query = query.Copy()
	ast.WalkRefs(query, func(ref ast.Ref) bool {
		if ref.HasPrefix(ast.InputRootRef) {
			ref[0] = ast.VarTerm("mezzo_input")
		}
		return false
	})
	return query
}

// fieldsRead returns the fields of the object that modules read. It's nil if they may read anything else: unknown fields,
// other input, or rules and data of the original policy.
func fieldsRead(modules []*ast.Module) []string {
	object, support := ast.MustParseRef("input.object"), ast.MustParseRef("data.partial")
	fields, other := map[string]bool{}, false
	for _, m := range modules {
		for _, rule := range m.Rules {
			ast.WalkWiths(rule, func(*ast.With) bool { other = true; return true })
			ast.WalkRefs(rule, func(ref ast.Ref) bool {
				if ref.HasPrefix(object) {
					fields[fieldName(ref[2:])] = true
				} else if ref.HasPrefix(ast.InputRootRef) || ref.HasPrefix(ast.DefaultRootRef) && !ref.HasPrefix(support) {
					other = true
				}
				return false
			})
		}
	}
	if other || fields[""] {
		return nil
	}
	return slices.Sorted(maps.Keys(fields))
}

// fieldName returns the constant beginning of a path, with dots between its names.
func fieldName(path ast.Ref) string {
	var names []string
	for _, term := range path {
		name, ok := term.Value.(ast.String)
		if !ok || name == "" || strings.Contains(string(name), ".") {
			break
		}
		names = append(names, string(name))
	}
	return strings.Join(names, ".")
}

// decide sets the decisions about the objects, without reasons.
func (r *residual) decide(ctx context.Context, objects []authorizer.Object, decisions []authorizer.Decision) error {
	inputs, key := make([]*ast.Term, len(objects)), ast.StringTerm("object")
	for i, o := range objects {
		object, err := fieldsTerm(o.Fields)
		if err != nil {
			return err
		}
		inputs[i] = ast.ObjectTerm(ast.Item(key, object))
	}
	results, err := r.query.Eval(ctx, rego.EvalParsedInput(ast.NewArray(inputs...)))
	if err != nil {
		return err
	}
	for _, index := range texts(results[0].Expressions[0].Value) { // a comprehension always has a value
		i, err := strconv.Atoi(index)
		if err != nil {
			return err
		}
		decisions[i].Allowed = true
	}
	return nil
}
