package opa

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	lru "github.com/hashicorp/golang-lru/v2"
	"github.com/open-policy-agent/opa/v1/ast"
	"github.com/open-policy-agent/opa/v1/rego"
	"github.com/open-policy-agent/opa/v1/storage"
	"github.com/open-policy-agent/opa/v1/storage/inmem"

	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// policy is a compiled version of the files.
type policy struct {
	revision string
	loaded   time.Time
	// deterministic is false if answers can change even though the policy doesn't.
	deterministic bool
	entry         string
	jobs          authorizer.JobRules
	// findings are problems that don't keep the policy from compiling.
	findings []authorizer.Finding
	// paths are the files and folders that it was read from. Bundles and pushed policies have none.
	paths []string
	// modules and data are the policy's own. The store has that data with the shared teams laid over it.
	modules map[string]*ast.Module
	data    map[string]any
	teams   teams
	// inexact explains why partial evaluation could allow something that the policy denies. It's nil if that can't happen.
	inexact  error
	store    storage.Store
	compiler *ast.Compiler
	// decide evaluates allow, deny and reason for one object.
	decide rego.PreparedEvalQuery
	// filter evaluates whether the action is allowed, with the object unknown.
	filter   rego.PreparedPartialQuery
	prepared residuals
	// shortcuts is nil unless a predicate can say all about an object that is allowed.
	shortcuts *lru.Cache[[sha256.Size]byte, *authorizer.Predicate]
	// launchFields are those of a task that decisions about its launch depend on. It's nil if they may depend on anything.
	launchFields []string
	// readsAccess is set if the rules may read input.access.
	readsAccess bool
	// readsUsage is set if they read the month's usage.
	readsUsage bool
}

// load reads and compiles the policies and data in the given files and directories.
func load(ctx context.Context, paths []string, entry string, now time.Time) (*policy, error) {
	revision, err := fingerprint(paths)
	if err != nil {
		return nil, err
	}
	files, err := read(paths, ignored)
	if err != nil {
		return nil, err
	}
	p := &policy{revision: revision, loaded: now, entry: entry, data: files.Documents, paths: paths}
	if err := p.compile(ctx, files.ParsedModules()); err != nil {
		return nil, err
	}
	return p, nil
}

// compile completes a policy that has its entry, its data and its teams.
func (p *policy) compile(ctx context.Context, modules map[string]*ast.Module) (err error) {
	if err := checkEntry(modules, p.entry); err != nil {
		return err
	}
	data, err := p.teams.over(p.data)
	if err != nil {
		return err
	}
	p.modules, p.store, modules = modules, inmem.NewFromObject(data), maps.Clone(modules)
	p.jobs = jobRules(modules, p.entry)
	p.deterministic = len(nondeterministic(modules)) == 0
	p.inexact = cmp.Or(ambiguous(modules, p.entry), usesWith(modules))
	if p.deterministic && p.inexact == nil && len(rules(modules, p.entry, "reason")) == 0 {
		p.shortcuts, _ = lru.New[[sha256.Size]byte, *authorizer.Predicate](maxShortcuts) // the size is valid
	}
	compiler, filtering := newCompiler(), filterCompiler()
	if modules[verdictFile], err = p.verdict(); err != nil {
		return err
	}
	if compiler.Compile(modules); compiler.Failed() {
		return fmt.Errorf("compile policies: %w", compiler.Errors)
	}
	if filtering.Compile(modules); filtering.Failed() {
		return fmt.Errorf("compile policies for filtering: %w", filtering.Errors)
	}
	if p.deterministic && p.inexact == nil {
		p.launchFields = launchFields(compiler, p.entry)
	}
	p.readsAccess, p.readsUsage = readsAccess(compiler), readsUsage(compiler)
	p.findings = p.markerFindings(compiler)
	for _, call := range bareCalls(modules) {
		p.findings = append(p.findings, warning("bare_call", call.Location, "this condition never holds; write %s without ()", call.Operator()))
	}
	p.lint(ctx, compiler)
	p.compiler = compiler
	return p.prepare(ctx, compiler, filtering)
}

// prepare prepares the queries.
func (p *policy) prepare(ctx context.Context, compiler, filtering *ast.Compiler) (err error) {
	allow, deny, reason := "data."+p.entry+".allow", "data."+p.entry+".deny", "data."+p.entry+".reason"
	query := fmt.Sprintf("allow = [x | x := %s]; deny = [x | some x in %s]; reason = [x | some x in %s]", allow, deny, reason)
	if p.decide, err = rego.New(rego.Compiler(compiler), rego.Store(p.store), rego.Query(query)).PrepareForEval(ctx); err != nil {
		return fmt.Errorf("prepare policies: %w", err)
	}
	partial := []func(*rego.Rego){
		rego.Compiler(filtering), rego.Store(p.store), definedFunction(),
		rego.Query("data." + verdictPackage + ".permitted = true"), rego.Unknowns([]string{"input.object"}),
	}
	if p.filter, err = rego.New(partial...).PrepareForPartial(ctx); err != nil {
		return fmt.Errorf("prepare policies for filtering: %w", err)
	}
	return nil
}

// verdictFile and verdictPackage are the names of a module that combines allow and deny for filtering.
const (
	verdictFile    = "mezzo/verdict.rego"
	verdictPackage = "mezzo_verdict"
)

func (p *policy) verdict() (*ast.Module, error) {
	m, err := ast.ParseModule(verdictFile, fmt.Sprintf("package %s\n%sdenied if some _ in data.%s.deny\n", verdictPackage, p.verdictRules(), p.entry))
	if err != nil {
		return nil, fmt.Errorf("invalid package name %q: %w", p.entry, err)
	}
	return m, nil
}

// checkEntry checks that `allow` exists, and that `deny` and `reason` are sets.
func checkEntry(modules map[string]*ast.Module, entry string) error {
	if len(rules(modules, entry, "allow")) == 0 {
		return noEntry(modules, entry)
	}
	for _, name := range []string{"deny", "reason"} {
		for _, r := range rules(modules, entry, name) {
			if r.Head.Key == nil {
				return &policyError{r.Location, "entry_point", fmt.Sprintf("rule `%s` must be a set of strings: write `%s contains \"why\" if …`", name, name)}
			}
		}
	}
	return nil
}

// noEntry returns the error for a missing rule `allow`. Its location is the file that was probably meant to
// define it.
func noEntry(modules map[string]*ast.Module, entry string) error {
	m := &policyError{code: "entry_point", text: fmt.Sprintf(
		"there is no rule `allow` in package %s; start with `package %s` and `default allow := false`", entry, entry)}
	for _, name := range slices.Sorted(maps.Keys(modules)) {
		pkg := modules[name].Package
		path := strings.TrimPrefix(pkg.Path.String(), "data.")
		switch {
		case path == entry && m.at == nil:
			m.at = pkg.Location
		case path != entry && len(rules(modules, path, "allow")) > 0:
			m.at = pkg.Location
			m.text += fmt.Sprintf(", or set package = %q in the plugin's config block", path)
			return m
		}
	}
	return m
}

// policyError is an error in policies that compile.
type policyError struct {
	at   *ast.Location // nil if there is no specific location
	code string
	text string
}

// Error returns the location and the text.
func (m *policyError) Error() string {
	if m.at == nil {
		return m.text
	}
	return fmt.Sprintf("%s: %s", m.at, m.text)
}

// rules returns the rules with the given name in the entry package.
func rules(modules map[string]*ast.Module, entry, name string) []*ast.Rule {
	var out []*ast.Rule
	for _, m := range modules {
		if m.Package.Path.String() != "data."+entry {
			continue
		}
		for _, r := range m.Rules {
			if r.Head.Name.String() == name || len(r.Head.Reference) > 0 && r.Head.Reference[0].Value.String() == name {
				out = append(out, r)
			}
		}
	}
	return out
}

// ambiguous returns an error if one `allow` rule can be true while another one has a different value. OPA
// fails in that case, but partial evaluation doesn't notice.
func ambiguous(modules map[string]*ast.Module, entry string) error {
	allows := slices.DeleteFunc(rules(modules, entry, "allow"), func(r *ast.Rule) bool { return r.Default })
	if len(allows) < 2 {
		return nil
	}
	for _, r := range allows {
		for ; r != nil; r = r.Else {
			if !r.Head.Value.Equal(ast.BooleanTerm(true)) {
				return &translationError{at: r.Location, why: "this rule can contradict another `allow` rule: write `deny contains \"why\" if …` to deny access", expr: r.Head}
			}
		}
	}
	return nil
}

// usesWith returns an error for the first use of `with`. Partial evaluation can drop it from a negation.
func usesWith(modules map[string]*ast.Module) (err error) {
	for _, name := range slices.Sorted(maps.Keys(modules)) {
		ast.WalkExprs(modules[name], func(e *ast.Expr) bool {
			if err == nil && len(e.With) > 0 {
				err = refuse(e, "`with` can't become a filter")
			}
			return false
		})
	}
	return err
}

// nondeterministic returns the calls of functions whose results can change at any time, such as the current
// time, remote requests and random numbers.
func nondeterministic(modules map[string]*ast.Module) []*ast.Term {
	var out []*ast.Term
	for _, m := range modules {
		ast.WalkTerms(m, func(t *ast.Term) bool {
			if ref, ok := t.Value.(ast.Ref); ok {
				if b, ok := ast.BuiltinMap[ref.String()]; ok && b.Nondeterministic {
					out = append(out, t)
				}
			}
			return false
		})
	}
	return out
}
