package clusterfile

import (
	"cmp"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"

	"github.com/mezzo-cluster/mezzo/internal/encoding/hclfile"
)

// The names of the layers that aren't files on the machine. Errors and `mezzo config show` print them in place of a path.
const (
	DefaultsName = "release's defaults"
	fileName     = "cluster's file"
)

// IsShared reports whether a position is in the cluster's file.
func IsShared(at hcl.Range) bool { return strings.HasPrefix(at.Filename, fileName) }

// followAttribute marks an own file that is incomplete without the other layers.
const followAttribute = "follow_cluster"

// Layer is one of the parts that a daemon's configuration is merged from.
type Layer struct {
	// Name is the file name in the ranges of Body. It differs between layers.
	Name   string
	Source []byte
	// Body is written as the daemon's own file is.
	Body *hclsyntax.Body
	// file is nil unless the layer is a machines block.
	file *File
}

// Stack is the configuration of a daemon that follows the cluster's file.
type Stack struct {
	// Layers are the release's defaults, the machine's machines blocks, and its own file. Later layers override earlier ones.
	// Only the own file has variables left to evaluate.
	Layers []Layer
	// Inputs has the values for the own file's variables.
	Inputs hclfile.Inputs
}

// Load returns the layers of the daemon whose own file has a path and a content. If at is nil, it uses the revision that the daemon
// runs. It returns nil if the file is the whole configuration.
func Load(path string, own []byte, at *Revision) (*Stack, error) {
	m, err := MemberOf(path)
	if err != nil {
		return nil, err
	}
	if m == nil {
		return nil, refuseFollower(path, own)
	}
	if at == nil {
		state, err := m.State()
		if err != nil {
			return nil, err
		}
		at = new(state.Running())
	}
	layers, err := m.layers(own, *at)
	if len(layers) <= 1 {
		return nil, err
	}
	s := &Stack{Layers: layers, Inputs: hclfile.OfProcess()}
	if err := s.bindVariables(filepath.Dir(path)); err != nil {
		return nil, err
	}
	s.dropIdleNulls()
	s.mergeByName()
	return s, nil
}

// refuseFollower keeps a short own file from running without the protections in the other layers.
func refuseFollower(path string, own []byte) error {
	body, problems := hclfile.Parse(path, own)
	if problems.HasErrors() || body.Attributes[followAttribute] == nil {
		return nil // the caller reports syntax errors
	}
	return hclfile.NewError(mistake(body.Attributes[followAttribute].SrcRange, "Not a machine of a cluster",
		"This file needs %s beside it, which `mezzo cluster init` and `join` write, and the name master.hcl, agent.hcl or jobs.hcl.",
		RecordFile), nil)
}

// layers returns the layers as they're written. A file from an earlier release's init is the only layer of revision 0.
func (m *Member) layers(source []byte, r Revision) ([]Layer, error) {
	own, err := parseLayer(m.OwnFile, source)
	if err != nil {
		return nil, err
	}
	switch follow := own.Body.Attributes[followAttribute]; {
	case follow != nil:
		if value, _ := follow.Expr.Value(nil); !value.RawEquals(cty.True) {
			return nil, hclfile.NewError(mistake(follow.SrcRange, "Invalid value for "+followAttribute, "It can only be true."), nil)
		}
	case r.Number == 0:
		return []Layer{own}, nil
	default:
		if source, err = m.WithoutUnedited(source); err == nil {
			own, err = parseLayer(m.OwnFile+" (short form)", source)
		}
		if err != nil {
			return nil, err
		}
	}
	delete(own.Body.Attributes, followAttribute)
	shared, err := m.sharedLayers(r)
	if err != nil {
		return nil, err
	}
	return append(shared, own), nil
}

func (m *Member) sharedLayers(r Revision) ([]Layer, error) {
	text, err := m.Defaults()
	if err != nil {
		return nil, err
	}
	defaults, err := parseLayer(DefaultsName, text)
	if err != nil {
		return nil, err
	}
	f, err := Parse(fileName, []byte(r.Text))
	if err != nil {
		return nil, err
	}
	layers := []Layer{defaults}
	for _, g := range f.GroupsOf(m.Host) {
		// Blocks are merged only if their ranges have different file names, and only parsing sets those.
		named, _ := Parse(fmt.Sprintf("%s (machines %q)", fileName, g.Name), f.Source)
		i := slices.IndexFunc(named.Groups, func(other Group) bool { return other.Name == g.Name })
		layers = append(layers, f.Layer(m.Daemon, named.Groups[i]))
	}
	return layers, nil
}

func parseLayer(name string, source []byte) (Layer, error) {
	l := Layer{Name: name, Source: hclfile.Text(source)}
	body, problems := hclfile.Parse(name, source)
	l.Body = body
	return l, hclfile.NewError(problems, map[string][]byte{name: l.Source})
}

// GroupsOf returns the groups that include the machine with a host name.
func (f *File) GroupsOf(host string) []Group {
	return slices.DeleteFunc(slices.Clone(f.Groups), func(g Group) bool { return !g.Has(host) })
}

// Layer returns what a daemon gets from a group.
func (f *File) Layer(d Daemon, g Group) Layer {
	body := &hclsyntax.Body{Blocks: g.For(d), SrcRange: g.Block.Body.SrcRange}
	if d == Scheduler && len(body.Blocks) > 0 {
		body = body.Blocks[0].Body
	}
	return Layer{Name: g.Block.TypeRange.Filename, Source: hclfile.Text(f.Source), Body: body, file: f}
}

// Sources returns the texts of the layers by their names, for errors.
func (s *Stack) Sources() map[string][]byte {
	sources := map[string][]byte{}
	for _, l := range s.Layers {
		sources[l.Name] = l.Source
		if l.file != nil {
			sources[fileName] = l.Source
		}
	}
	return sources
}

// walk calls visit for each attribute of the layers, in their order. The path has the types and labels of the blocks around it.
func (s *Stack) walk(visit func(l Layer, path string, in *hclsyntax.Body, a *hclsyntax.Attribute)) {
	var walk func(l Layer, prefix string, body *hclsyntax.Body)
	walk = func(l Layer, prefix string, body *hclsyntax.Body) {
		for _, name := range slices.Sorted(maps.Keys(body.Attributes)) {
			visit(l, prefix+name, body, body.Attributes[name])
		}
		for _, b := range body.Blocks {
			if !declares(b) {
				walk(l, prefix+blockPath(b)+".", b.Body)
			}
		}
	}
	for _, l := range s.Layers {
		walk(l, "", l.Body)
	}
}

func declares(b *hclsyntax.Block) bool { return b.Type == "variable" || b.Type == "locals" }

func blockPath(b *hclsyntax.Block) string {
	return strings.Join(append([]string{b.Type}, b.Labels...), ".")
}

// IsNull reports whether an attribute is written as null, which removes the setting of an earlier layer.
func IsNull(a *hclsyntax.Attribute) bool {
	literal, ok := a.Expr.(*hclsyntax.LiteralValueExpr)
	return ok && literal.Val.IsNull()
}

// dropIdleNulls removes each null that has nothing to remove. In a folder, that's an error, but here the earlier layers differ between
// machines and releases.
func (s *Stack) dropIdleNulls() {
	isSet := map[string]bool{}
	s.walk(func(_ Layer, path string, in *hclsyntax.Body, a *hclsyntax.Attribute) {
		if IsNull(a) && !isSet[path] {
			delete(in.Attributes, a.Name)
		}
		isSet[path] = !IsNull(a)
	})
}

// bindVariables evaluates the variables and locals that the machines blocks use, in a scope that the own file doesn't see.
func (s *Stack) bindVariables(folder string) error {
	var f *File
	var attributes []*hclsyntax.Attribute
	s.walk(func(l Layer, _ string, _ *hclsyntax.Body, a *hclsyntax.Attribute) {
		f = cmp.Or(f, l.file)
		if l.file != nil && !IsNull(a) {
			attributes = append(attributes, a)
		}
	})
	if f == nil {
		return nil
	}
	used := f.Declarations(attributes...)
	inputs := s.Inputs
	inputs.Values = maps.Clone(inputs.Values)
	maps.DeleteFunc(inputs.Values, func(name, _ string) bool { return !hasVariable(used, name) })
	maps.DeleteFunc(s.Inputs.Values, func(name, _ string) bool {
		return hasVariable(f.Rest, name) && !hasVariable(s.Layers[len(s.Layers)-1].Body, name)
	})
	scope, _, problems := hclfile.Evaluate(used, inputs, hclfile.Options{Functions: hclfile.Functions(folder), Flag: "--var"})
	for _, a := range attributes {
		a.Expr = scope.Bind(a.Expr)
	}
	return hclfile.NewError(problems, s.Sources())
}
