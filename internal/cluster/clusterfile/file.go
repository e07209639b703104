package clusterfile

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/gohcl"
	"github.com/hashicorp/hcl/v2/hclsyntax"

	"github.com/mezzo-cluster/mezzo/internal/encoding/hclfile"
	"github.com/mezzo-cluster/mezzo/sdk/proto/kind"
)

// Daemon is a kind of daemon, and the type of its block in the cluster's file.
type Daemon string

// The daemons.
const (
	Master    Daemon = "master"
	Agent     Daemon = "agent"
	Scheduler Daemon = "scheduler"
)

// File is a parsed cluster's file. Its expressions aren't evaluated, since each machine does that.
type File struct {
	Source []byte
	// Groups are the machines blocks, in the order in which they apply.
	Groups []Group
	// Rest has all other blocks and attributes: variables, locals, and what teams.hcl can have.
	Rest *hclsyntax.Body
}

// Group is a machines block.
type Group struct {
	Name string
	// Hosts has patterns for host names, as for path.Match. Without any, the group has all machines.
	Hosts []string
	Block *hclsyntax.Block
}

// Parse reads a cluster's file, and checks its structure. The error is of the type hcl.Diagnostics.
func Parse(name string, source []byte) (*File, error) {
	body, problems := hclfile.Parse(name, source)
	if problems.HasErrors() {
		return nil, problems
	}
	f := &File{Source: source, Rest: &hclsyntax.Body{Attributes: body.Attributes, SrcRange: body.SrcRange}}
	for _, b := range body.Blocks {
		if b.Type == "machines" {
			problems = append(problems, f.addGroup(b)...)
		} else {
			f.Rest.Blocks = append(f.Rest.Blocks, b)
		}
	}
	if problems.HasErrors() {
		return nil, problems
	}
	return f, nil
}

func (f *File) addGroup(b *hclsyntax.Block) hcl.Diagnostics {
	if len(b.Labels) != 1 {
		return mistake(b.DefRange(), "Missing name", `A machines block has one name, as in machines "all".`)
	}
	g := Group{Name: b.Labels[0], Block: b}
	if slices.ContainsFunc(f.Groups, func(other Group) bool { return other.Name == g.Name }) {
		return mistake(b.DefRange(), "Duplicate block", "There is already a machines block named %q.", g.Name)
	}
	content, problems := b.Body.Content(&hcl.BodySchema{
		Attributes: []hcl.AttributeSchema{{Name: "hosts"}},
		Blocks: []hcl.BlockHeaderSchema{
			{Type: string(Master)}, {Type: string(Agent)}, {Type: string(Scheduler)}, {Type: "log"}, {Type: "tracing"},
			{Type: "plugin", LabelNames: []string{"kind", "name"}},
		},
	})
	for _, d := range []Daemon{Master, Agent, Scheduler} {
		if blocks := content.Blocks.OfType(string(d)); len(blocks) > 1 {
			problems = append(problems, mistake(blocks[1].DefRange, "Duplicate block", "A machines block has one %s block.", d)...)
		}
	}
	for _, plugin := range content.Blocks.OfType("plugin") {
		if _, known := kind.Find(plugin.Labels[0]); !known {
			problems = append(problems, mistake(plugin.DefRange, "Unknown kind", "The kinds are %s.", strings.Join(kind.Names(), ", "))...)
		}
	}
	if hosts := content.Attributes["hosts"]; hosts != nil {
		problems = append(problems, g.readHosts(hosts)...)
	}
	f.Groups = append(f.Groups, g)
	return problems
}

func (g *Group) readHosts(hosts *hcl.Attribute) hcl.Diagnostics {
	if problems := gohcl.DecodeExpression(hosts.Expr, nil, &g.Hosts); problems.HasErrors() {
		return problems
	}
	if len(g.Hosts) == 0 {
		return mistake(hosts.Range, "No hosts", "List at least one pattern. For all machines, leave hosts out.")
	}
	for _, pattern := range g.Hosts {
		if _, err := path.Match(pattern, ""); err != nil {
			return mistake(hosts.Range, "Invalid pattern", `%q isn't a pattern such as "cad-*".`, pattern)
		}
	}
	return nil
}

// Has reports whether the group includes the machine with a host name.
func (g Group) Has(host string) bool {
	return len(g.Hosts) == 0 || slices.ContainsFunc(g.Hosts, func(pattern string) bool { return Matches(pattern, host) })
}

// Matches reports whether a host name matches one of a group's patterns. Host names have no case.
func Matches(pattern, host string) bool {
	matches, _ := path.Match(strings.ToLower(pattern), strings.ToLower(host)) // Parse has checked the pattern
	return matches
}

// For returns the group's blocks for a daemon, as they would stand in the daemon's own file. A block for a plugin, the log or
// tracing goes to each daemon that can have it. Inside of a daemon's block, it goes only to that daemon.
func (g Group) For(d Daemon) (blocks hclsyntax.Blocks) {
	for _, b := range g.Block.Body.Blocks {
		switch {
		case b.Type == string(d):
			blocks = append(blocks, unnest(b)...)
		case d.shares(b):
			blocks = append(blocks, b)
		}
	}
	return blocks
}

func (d Daemon) shares(b *hclsyntax.Block) bool {
	switch b.Type {
	case "log", "tracing":
		return d != Scheduler
	case "plugin":
		k, _ := kind.Find(b.Labels[0])
		return d == Master && k.Master || d == Agent && k.Agent
	}
	return false
}

// unnest returns a copy of a daemon's block, followed by those of its blocks that a daemon's file has at the top level.
func unnest(daemon *hclsyntax.Block) hclsyntax.Blocks {
	own, body := *daemon, *daemon.Body
	own.Body, body.Blocks = &body, nil
	blocks := hclsyntax.Blocks{&own}
	for _, b := range daemon.Body.Blocks {
		if slices.Contains([]string{"plugin", "log", "tracing"}, b.Type) {
			blocks = append(blocks, b)
		} else {
			body.Blocks = append(body.Blocks, b)
		}
	}
	return blocks
}

func mistake(at hcl.Range, summary, format string, args ...any) hcl.Diagnostics {
	return hcl.Diagnostics{{Severity: hcl.DiagError, Summary: summary, Detail: fmt.Sprintf(format, args...), Subject: &at}}
}
