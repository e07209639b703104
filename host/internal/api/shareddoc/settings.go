package shareddoc

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"

	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/internal/cluster/clusterfile"
	"github.com/mezzo-cluster/mezzo/internal/encoding/hclfile"
)

// scope is a machines block as one daemon reads it. A block with other hosts is another scope, because other machines get its settings.
type scope struct {
	block, hosts string
	daemon       clusterfile.Daemon
}

// outline has everything that a revision of the cluster's file says.
type outline struct {
	settings map[scope]clusterfile.Settings
	// groups has the machines blocks in their order.
	groups []clusterfile.Group
}

func outlineOf(r clusterfile.Revision) (outline, error) {
	f, err := clusterfile.Parse(fmt.Sprintf("revision %d", r.Number), []byte(r.Text))
	if err != nil {
		return outline{}, err
	}
	o := outline{settings: map[scope]clusterfile.Settings{{}: outside(f)}, groups: f.Groups}
	if r.Number != 0 { // without a revision, a machine from an earlier release's init doesn't get the defaults
		o.settings[scope{}]["follow_cluster"] = "true"
	}
	for _, g := range f.Groups {
		s := scopeOf(g, "")
		o.settings[s] = clusterfile.Settings{"hosts": s.hosts}
		for _, s.daemon = range []clusterfile.Daemon{clusterfile.Master, clusterfile.Agent, clusterfile.Scheduler} {
			o.settings[s] = f.Settings(s.daemon, g)
		}
	}
	return o, nil
}

// outside returns what a file has beside its machines blocks. Each local, and each other block as a whole, is one setting.
func outside(f *clusterfile.File) clusterfile.Settings {
	settings, source := clusterfile.Settings{}, hclfile.Text(f.Source)
	for name, a := range f.Rest.Attributes {
		settings["file."+name] = string(a.Expr.Range().SliceBytes(source))
	}
	for _, b := range f.Rest.Blocks {
		if b.Type != "locals" {
			settings["file."+strings.Join(append([]string{b.Type}, b.Labels...), ".")] += string(b.Body.Range().SliceBytes(source))
			continue
		}
		for name, a := range b.Body.Attributes {
			settings["file.locals."+name] += string(a.Expr.Range().SliceBytes(source))
		}
	}
	return settings
}

// changesTo returns the differences between two revisions, in the order of the blocks.
func (o outline) changesTo(next outline) (changes []auth.Setting) {
	seen := map[scope]bool{}
	for _, g := range slices.Concat([]clusterfile.Group{{}}, o.groups, next.groups) {
		for _, d := range []clusterfile.Daemon{"", clusterfile.Master, clusterfile.Agent, clusterfile.Scheduler} {
			s := scopeOf(g, d)
			if seen[s] {
				continue
			}
			seen[s] = true
			for _, c := range clusterfile.Diff(o.settings[s], next.settings[s]) {
				change := auth.Setting{Block: g.Name, Hosts: g.Hosts, Daemon: string(d), Path: c.Path, Old: c.Old, New: c.New}
				change.Value, change.Computed = valueOf(c.New)
				changes = append(changes, change)
			}
		}
	}
	if before, after := o.orderOf(next), next.orderOf(o); before != after {
		changes = append(changes, auth.Setting{Path: "order", Old: before, New: after})
	}
	return changes
}

// scopeOf returns the zero scope, which has what is outside of all machines blocks, for the zero group without a daemon.
func scopeOf(g clusterfile.Group, d clusterfile.Daemon) scope {
	if g.Block == nil {
		return scope{daemon: d}
	}
	return scope{block: g.Name, hosts: fmt.Sprintf("%q", g.Hosts), daemon: d}
}

// orderOf lists the machines blocks that another revision has too.
func (o outline) orderOf(other outline) string {
	var names []string
	for _, g := range o.groups {
		if other.settings[scopeOf(g, "")] != nil {
			names = append(names, strconv.Quote(g.Name))
		}
	}
	return strings.Join(names, ", ")
}

// valueOf returns the string that an expression spells out, if any. It also reports whether the expression needs a function or a variable.
func valueOf(expression string) (value string, computed bool) {
	expr, problems := hclsyntax.ParseExpression([]byte(cmp.Or(expression, "null")+"\n"), "", hcl.InitialPos)
	if problems.HasErrors() {
		return "", true
	}
	v, problems := expr.Value(nil)
	if computed = problems.HasErrors() || !v.IsWhollyKnown(); computed || v.Type() != cty.String || v.IsNull() {
		return "", computed
	}
	return v.AsString(), false
}
