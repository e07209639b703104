// Package filecheck finds the mistakes in a cluster's file that need no machine to find, so that a file with a secret is never shared.
// Only the command line imports this package.
package filecheck

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"regexp"
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"

	"github.com/mezzo-cluster/mezzo/internal/cluster/clusterfile"
	"github.com/mezzo-cluster/mezzo/internal/encoding/hclfile"
)

// checker collects the mistakes in one file.
type checker struct {
	name string
	file *clusterfile.File
	// eval treats what only a machine knows as unknown values.
	eval *hcl.EvalContext
	// plugins caches the rules for the config block of each program or source.
	plugins  map[string]*rules
	problems hcl.Diagnostics
	warnings []string
	// secrets has the positions whose source lines must not be shown.
	secrets []hcl.Range
}

// Check reports unknown settings, invalid values, settings that belong to one machine, and secrets in the machines blocks. The name is
// the one that the file was parsed with. The warnings name the parts that only the machines can check.
func Check(ctx context.Context, name string, f *clusterfile.File) (warnings []string, _ error) {
	c := &checker{name: name, file: f, plugins: map[string]*rules{}}
	var schedulers []error
	if c.evaluate(); !c.problems.HasErrors() {
		for _, g := range f.Groups {
			for _, b := range g.Block.Body.Blocks {
				if b.Type == string(clusterfile.Scheduler) {
					schedulers = append(schedulers, c.checkScheduler(ctx, b))
				} else {
					c.checkBlock(ctx, b, topLevel().blocks[b.Type])
				}
			}
		}
	}
	err := hclfile.NewError(c.problems, map[string][]byte{name: hclfile.Text(f.Source)}, c.secrets...)
	return c.warnings, errors.Join(append([]error{err}, schedulers...)...)
}

// checkBlock checks a block and those inside it. It requires nothing, since another layer can have what is missing.
func (c *checker) checkBlock(ctx context.Context, b *hclsyntax.Block, r *rules) {
	if r.unknown {
		for _, a := range b.Body.Attributes {
			c.checkAttribute(a, rule{hasSecret: func(v cty.Value) bool { return looksSecret(a.Name, v) }})
		}
		for _, inner := range b.Body.Blocks {
			c.checkBlock(ctx, inner, r)
		}
		return
	}
	if r.byLabel != nil {
		if r = r.byLabel[b.Labels[0]]; r == nil {
			c.fail(b.LabelRanges[0], "Unknown scheme", "There is no %s %q.", b.Type, b.Labels[0])
			return
		}
	}
	if b.Type == "plugin" {
		c.checkBuiltIn(b)
		r = c.pluginRules(ctx, b)
	}
	content, problems := b.Body.Content(r.schema())
	c.problems = append(c.problems, problems...)
	for _, name := range slices.Sorted(maps.Keys(content.Attributes)) {
		c.checkAttribute(b.Body.Attributes[name], r.attributes[name])
	}
	for _, inner := range b.Body.Blocks {
		if slices.ContainsFunc(content.Blocks, func(valid *hcl.Block) bool { return valid.Body == inner.Body }) {
			c.checkBlock(ctx, inner, r.blocks[inner.Type])
		}
	}
}

// checkBuiltIn refuses to switch off a container runtime. Agents load it without a block, so that would have no effect.
func (c *checker) checkBuiltIn(b *hclsyntax.Block) {
	isRuntime := slices.Equal(b.Labels, []string{"isolator", "linux"}) || slices.Equal(b.Labels, []string{"isolator", "windows"})
	if enabled := b.Body.Attributes["enabled"]; isRuntime && enabled != nil {
		c.fail(enabled.NameRange, "Built-in plugin", "The agent's setting launcher decides whether it runs, so enabled has no effect.")
	}
}

// checkAttribute returns the attribute's value, which is unknown if it has a mistake.
func (c *checker) checkAttribute(a *hclsyntax.Attribute, r rule) cty.Value {
	value, problems := a.Expr.Value(c.eval)
	c.problems = append(c.problems, problems...)
	switch {
	case problems.HasErrors(), clusterfile.IsNull(a):
	case r.hasSecret != nil && r.hasSecret(value), hasPassword(value):
		c.refuseSecret(a, a.Name)
	case r.ownFileOnly:
		c.fail(a.NameRange, "Setting of one machine", "%s differs between machines, so set it in each machine's own file.", a.Name)
	case r.check == nil || !value.IsWhollyKnown():
		return value
	case value.IsNull():
		c.fail(a.Expr.Range(), "Invalid value for "+a.Name, "To remove a setting, write %s = null.", a.Name)
	default:
		if err := r.check(value); err != nil {
			c.fail(a.Expr.Range(), "Invalid value for "+a.Name, "%v.", err)
		}
	}
	return cty.DynamicVal
}

func (c *checker) refuseSecret(a *hclsyntax.Attribute, name string) {
	c.secrets = append(c.secrets, a.SrcRange)
	c.fail(a.NameRange, "Secret in the cluster's file",
		`Every agent can read this file. Keep the value of %s on the machines, and read it with file("PATH") or env("NAME").`, name)
}

// anyKnown reports whether match accepts a simple value, at any depth, that is written in the file and isn't empty.
func anyKnown(v cty.Value, match func(cty.Value) bool) bool {
	for _, part := range cty.DeepValues(v) {
		if part.IsKnown() && !part.IsNull() && part.Type().IsPrimitiveType() && !part.RawEquals(cty.StringVal("")) && match(part) {
			return true
		}
	}
	return false
}

func isWritten(v cty.Value) bool { return anyKnown(v, func(cty.Value) bool { return true }) }

func hasPassword(v cty.Value) bool {
	return anyKnown(v, func(part cty.Value) bool {
		if part.Type() != cty.String {
			return false
		}
		address, err := url.Parse(part.AsString())
		if err != nil {
			return false
		}
		_, has := address.User.Password()
		return has
	})
}

func (c *checker) fail(at hcl.Range, summary, format string, args ...any) {
	c.problems = append(c.problems, &hcl.Diagnostic{
		Severity: hcl.DiagError, Summary: summary, Detail: fmt.Sprintf(format, args...), Subject: &at,
	})
}

func (c *checker) warn(b *hclsyntax.Block, format string, args ...any) {
	c.warnings = append(c.warnings, fmt.Sprintf("%s:%d: ", c.name, b.TypeRange.Start.Line)+fmt.Sprintf(format, args...))
}

var secretName = regexp.MustCompile(
	`(?i)(password|passphrase|secret|token|credential|authorization|(api|access|private|secret|license).?key)s?$`)

// looksSecret is like hasSecret, for a plugin without a schema. It goes by the names of the attribute and of the members inside it.
func looksSecret(name string, v cty.Value) bool {
	for path, part := range cty.DeepValues(cty.ObjectVal(map[string]cty.Value{name: v})) {
		if len(path) == 0 {
			continue
		}
		member, _ := path[len(path)-1].(cty.GetAttrStep)
		if secretName.MatchString(member.Name) && anyKnown(part, func(v cty.Value) bool { return v.Type() == cty.String }) {
			return true
		}
	}
	return false
}
