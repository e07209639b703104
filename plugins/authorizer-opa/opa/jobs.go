package opa

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/open-policy-agent/opa/v1/ast"

	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// Policies written before the job scheduler existed allow none of its actions. So a policy has to opt in to governing jobs, by
// defining the marker rule below. Without the marker, only members get access: the object's membership field replaces `allow`.

const (
	marker     = "governs_jobs"
	markerRule = "`" + marker + " := true`"
)

// jobRules returns whether the policies fully govern jobs or can only deny access. To govern jobs, they must set
// governs_jobs to true unconditionally, because the result applies to every request until the policies change.
func jobRules(modules map[string]*ast.Module, entry string) authorizer.JobRules {
	if all := rules(modules, entry, marker); len(all) > 0 && !slices.ContainsFunc(all, func(r *ast.Rule) bool { return !always(r, true) }) {
		return authorizer.JobsGoverned
	}
	return authorizer.JobsDenyOnly
}

// always reports whether a rule has the given value unconditionally.
func always(r *ast.Rule, value bool) bool {
	return len(r.Head.Ref()) == 1 && len(r.Head.Args) == 0 && r.Head.Value != nil && r.Head.Value.Equal(ast.BooleanTerm(value)) &&
		r.Body.Equal(ast.NewBody(ast.NewExpr(ast.BooleanTerm(true))))
}

// byMembership reports whether decisions about this kind use the object's membership field instead of `allow`.
func (p *policy) byMembership(kind authorizer.Kind) bool {
	return p.jobs != authorizer.JobsGoverned && kind.OfScheduler()
}

// memberDecision decides on job scheduler objects if the policies don't set governs_jobs. It allows members, unless a deny rule applies.
func (p *policy) memberDecision(ctx context.Context, subject *ast.Term, action authorizer.Action, o authorizer.Object, denied []string) authorizer.Decision {
	if len(denied) > 0 {
		excused := p.excused(ctx, subject, action)
		denied = slices.DeleteFunc(denied, func(reason string) bool { return slices.Contains(excused, reason) })
	}
	switch {
	case len(denied) > 0:
		return authorizer.Decision{Reason: strings.Join(denied, "; ")}
	case o.Fields["membership"] == nil:
		return authorizer.Decision{Reason: "the policies don't have " + markerRule + ", so only members are allowed"}
	}
	return authorizer.Decision{Allowed: true, Reason: "the policies don't have " + markerRule + ", so membership stands in for allow"}
}

// excused returns the denial reasons to ignore, because their rules weren't meant for jobs. Otherwise, an upgrade would
// let a catch-all rule like "teams may only launch tasks" lock teams out of their jobs. A rule counts as a catch-all if
// it denies a made-up action, but still lets the subject launch or view its own task.
func (p *policy) excused(ctx context.Context, subject *ast.Term, action authorizer.Action) []string {
	unknown, onTask := authorizer.Action("change_unknown"), authorizer.RunTask
	if action.Access("") == authorizer.Read {
		unknown, onTask = "view_unknown", authorizer.ViewTask
	}
	strange, err := p.evaluate(ctx, subject, unknown, authorizer.Object{Kind: "unknown"})
	if err != nil || len(strange.deny) == 0 {
		return nil
	}
	framework := map[string]any{}
	if name := subject.Get(ast.StringTerm("principal")); name != nil {
		framework["principal"], _ = ast.JSON(name.Value) // can't fail: the principal is a string
	}
	task := authorizer.Object{Kind: authorizer.TaskKind, Fields: map[string]any{"user": "nobody", "framework": framework}}
	own, err := p.evaluate(ctx, subject, onTask, task)
	if err != nil {
		return nil
	}
	var excused []string
	for _, reason := range strange.deny { // a reason may include the action's name, so swap in the right name
		if !slices.Contains(own.deny, strings.ReplaceAll(reason, string(unknown), string(onTask))) {
			excused = append(excused, strings.ReplaceAll(reason, string(unknown), string(action)))
		}
	}
	return excused
}

// errExcused means that no filter can be built: some deny rules must be ignored for jobs, and partial evaluation can't skip them.
var errExcused = errors.New("without " + markerRule + ", some of the deny rules don't count for jobs")

// verdictRules returns the Rego source of the `permitted` rules, which combine allow and deny into a verdict.
func (p *policy) verdictRules() string {
	if p.jobs == authorizer.JobsGoverned {
		return fmt.Sprintf("permitted if {\n\tdata.%s.allow == true\n\tnot denied\n}\n", p.entry)
	}
	kinds := fmt.Sprintf("{%q, %q, %q}", authorizer.JobKind, authorizer.SecretKind, authorizer.SchedulerKind)
	return fmt.Sprintf(`permitted if {
	not input.kind in %[1]s
	data.%[2]s.allow == true
	not denied
}
permitted if {
	input.kind in %[1]s
	input.object.membership != null
	not denied
}
`, kinds, p.entry)
}

// markerFindings warns about an invalid marker rule. Without a valid marker, it also warns that allow rules for jobs have no effect.
func (p *policy) markerFindings(c *ast.Compiler) (out []authorizer.Finding) {
	if p.jobs == authorizer.JobsGoverned {
		return nil
	}
	for _, m := range p.modules {
		if name := strings.TrimPrefix(m.Package.Path.String(), "data."); name != p.entry && len(rules(p.modules, name, "allow")) > 0 {
			continue // another daemon may use that package
		}
		for _, r := range m.Rules {
			if r.Head.Ref().String() == marker && !always(r, false) {
				out = append(out, warning("no_marker", r.Location,
					"this rule doesn't make the policies govern jobs; package %s needs exactly %s, without conditions", p.entry, markerRule))
			}
		}
	}
	allow := c.GetRulesExact(ast.MustParseRef("data." + p.entry + ".allow")) // can't panic: the verdict module parsed this name
	for _, r := range reachable(c, allow, func(*ast.Rule) bool { return false }) {
		if name := jobActionIn(r); name != "" {
			out = append(out, warning("no_marker", r.Location,
				"allow rules have no effect on %s, because the policies don't govern jobs; add %s to package %s", name, markerRule, p.entry))
		}
	}
	return out
}

func jobActionIn(r *ast.Rule) (found string) {
	ast.WalkTerms(r, func(t *ast.Term) bool {
		if name, ok := t.Value.(ast.String); ok && found == "" && kindOf(authorizer.Action(name)).OfScheduler() {
			found = string(name)
		}
		return found != ""
	})
	return found
}
