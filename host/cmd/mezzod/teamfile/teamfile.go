// Package teamfile reads and writes teams.hcl, and computes the changes that applying the file would make. It doesn't
// contact any daemon, and only the CLI imports it.
package teamfile

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/gohcl"

	"github.com/mezzo-cluster/mezzo/internal/cluster/team"
	"github.com/mezzo-cluster/mezzo/internal/encoding/hclfile"
)

// File holds the parsed contents of a teams.hcl file.
type File struct {
	// Admins, AdminGroups and Monitors are nil if the file omits them. The cluster then keeps its current lists.
	Admins, AdminGroups, Monitors []string
	// Teams holds the teams with their defaults filled in. A team has an ID only if the file sets it. Plan adds the
	// networks, which depend on the cluster.
	Teams map[string]team.Team
	// Quotas maps each team's role to its quota block.
	Quotas map[string]Quota
	// Warnings lists the warnings about the file's variables.
	Warnings []string

	// namesDefaultNetwork is the set of teams whose blocks set default_network, even to "".
	namesDefaultNetwork map[string]bool
}

// Parse reads a file. Each line of the error is one problem, with the file's name and a line number.
func Parse(name string, source []byte, in hclfile.Inputs) (*File, error) {
	body, problems := hclfile.Parse(name, source)
	if problems.HasErrors() {
		return nil, errorOf(name, problems)
	}
	return Decode(name, body, in)
}

// Decode is like Parse, for a file whose syntax has been parsed.
func Decode(name string, body hcl.Body, in hclfile.Inputs) (*File, error) {
	scope, rest, problems := hclfile.Evaluate(body, in, hclfile.Options{Flag: "--var"})
	if problems.HasErrors() {
		return nil, errorOf(name, problems)
	}
	p := parser{context: scope.Context, file: &File{Teams: map[string]team.Team{}, Quotas: map[string]Quota{}, Warnings: scope.Warnings}}
	p.file.namesDefaultNetwork = map[string]bool{}
	if p.readFile(rest); p.problems.HasErrors() {
		return nil, errorOf(name, p.problems)
	}
	return p.file, nil
}

func errorOf(file string, problems hcl.Diagnostics) error {
	var all []error
	for _, d := range problems {
		where := file
		if d.Subject != nil {
			where = fmt.Sprintf("%s:%d", d.Subject.Filename, d.Subject.Start.Line)
		}
		text, detail := hclfile.Explain(d)
		if detail != "" {
			text += "; " + detail
		}
		all = append(all, fmt.Errorf("%s: %s", where, text))
	}
	return errors.Join(all...)
}

type parser struct {
	context  *hcl.EvalContext
	file     *File
	problems hcl.Diagnostics
}

func (p *parser) report(at hcl.Range, format string, args ...any) {
	p.problems = append(p.problems, &hcl.Diagnostic{Severity: hcl.DiagError, Summary: fmt.Sprintf(format, args...), Subject: &at})
}

func (p *parser) content(body hcl.Body, schema *hcl.BodySchema) *hcl.BodyContent {
	content, problems := body.Content(schema)
	p.problems = append(p.problems, problems...)
	return content
}

// decode decodes an attribute into the given pointer, and validates the value. It does nothing if the attribute is nil.
func (p *parser) decode(a *hcl.Attribute, into any) {
	if a == nil {
		return
	}
	if problems := gohcl.DecodeExpression(a.Expr, p.context, into); problems.HasErrors() {
		p.reportUnreadable(a, into, problems[0])
		return
	}
	for _, err := range checkValue(a.Name, into) {
		p.report(a.Range, "%s: %v", a.Name, err)
	}
}

func (p *parser) reportUnreadable(a *hcl.Attribute, into any, problem *hcl.Diagnostic) {
	if problem.Summary == "Unsuitable value type" {
		switch into.(type) {
		case *[]string:
			p.report(a.Range, `%s must be a list of strings, such as ["one", "two"]`, a.Name)
			return
		case *map[string]float64:
			p.report(a.Range, "%s must have a number for each resource, such as { gpus = 100 }", a.Name)
			return
		case *map[string][]string:
			p.report(a.Range, `%s must have a list of jobs for each principal, such as { ci = ["shop", "shop-*"] }`, a.Name)
			return
		}
	}
	p.problems = append(p.problems, problem)
}

func (p *parser) readFile(body hcl.Body) {
	content := p.content(body, &hcl.BodySchema{
		Attributes: []hcl.AttributeSchema{{Name: "admins"}, {Name: "admin_groups"}, {Name: "monitors"}},
		Blocks:     []hcl.BlockHeaderSchema{{Type: "team", LabelNames: []string{"name"}}},
	})
	p.decode(content.Attributes["admins"], &p.file.Admins)
	p.decode(content.Attributes["admin_groups"], &p.file.AdminGroups)
	p.decode(content.Attributes["monitors"], &p.file.Monitors)
	for _, block := range content.Blocks {
		name := block.Labels[0]
		if err := team.ValidateName(name); err != nil {
			p.report(block.DefRange, "team %q: %v", name, err)
		} else if _, twice := p.file.Teams[name]; twice {
			p.report(block.DefRange, "team %q is declared twice", name)
		} else {
			p.readTeam(name, block)
		}
	}
}

func (p *parser) readTeam(name string, block *hcl.Block) {
	var t team.Team
	schema := &hcl.BodySchema{Blocks: []hcl.BlockHeaderSchema{{Type: "quota"}}}
	for key := range keys(&t) {
		schema.Attributes = append(schema.Attributes, hcl.AttributeSchema{Name: key})
	}
	content := p.content(block.Body, schema)
	for key, value := range keys(&t) {
		p.decode(content.Attributes[key], value.Addr().Interface())
	}
	t = withDefaults(name, t, func(key string) bool { return content.Attributes[key] != nil })
	if !owns(t.Roles, t.Role) {
		p.report(block.DefRange, "team %q: its jobs would run in the role %q, so roles must have that role or one above it", name, t.Role)
	}
	if len(t.Networks) > 1 && slices.Contains(t.Networks, anyNetwork) {
		p.report(block.DefRange, "team %q: in networks, %q stands for all networks, so it doesn't go with others", name, anyNetwork)
	}
	p.file.Teams[name] = t
	p.file.namesDefaultNetwork[name] = content.Attributes["default_network"] != nil
	for _, quota := range content.Blocks {
		p.readQuota(t.Role, quota)
	}
}

// withDefaults sets each key that the team's block omits to its default value. It doesn't fill in the ID.
func withDefaults(name string, t team.Team, has func(key string) bool) team.Team {
	usual := team.New(name)
	usual.ID, usual.Limits = "", nil // Cluster.limitsOf picks the default limits later
	if len(t.Roles) > 0 {
		usual.Role = t.Roles[0]
	}
	if t.Role != "" {
		usual.Roles = []string{t.Role}
	}
	if t.User != "" {
		usual.Users = []string{t.User}
	}
	defaults := maps.Collect(keys(&usual))
	for key, value := range keys(&t) {
		if !has(key) {
			value.Set(defaults[key])
		}
	}
	return t
}

// owns reports whether role is in roles, or is below one of them.
func owns(roles []string, role string) bool {
	return slices.ContainsFunc(roles, func(own string) bool { return role == own || strings.HasPrefix(role, own+"/") })
}
