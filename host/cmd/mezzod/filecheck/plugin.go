package filecheck

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"

	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/pluginlock"
	"github.com/mezzo-cluster/mezzo/host/internal/config"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin"
	"github.com/mezzo-cluster/mezzo/internal/cluster/clusterfile"
	pluginv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/plugin/v1"
)

// schemaTimeout is short, since a source is often reachable only from the cluster.
const schemaTimeout = 15 * time.Second

// pluginRules returns the rules for a plugin block, with those for its config block if the plugin's schema can be found.
func (c *checker) pluginRules(ctx context.Context, b *hclsyntax.Block) *rules {
	r := topLevel().blocks["plugin"]
	r.blocks["config"] = &rules{unknown: true}
	if !slices.ContainsFunc(b.Body.Blocks, func(inner *hclsyntax.Block) bool { return inner.Type == "config" }) {
		return r
	}
	p := c.program(b)
	key := fmt.Sprint(p, p.Source, p.Version, p.Binary)
	if _, tried := c.plugins[key]; !tried {
		c.plugins[key] = &rules{unknown: true}
		if schema, err := schemaOf(ctx, p); err == nil {
			c.plugins[key] = rulesOf(schema)
		} else {
			c.warn(b, "only the machines can check the config of %s, so make sure that it has no secret: %v", p, err)
		}
	}
	r.blocks["config"] = c.plugins[key]
	return r
}

// program returns where the program of a plugin block comes from. Those settings can also be in earlier blocks for all machines.
func (c *checker) program(target *hclsyntax.Block) config.Plugin {
	all := map[string]config.Block{}
	for _, b := range config.Blocks() {
		all[b.Name] = b
	}
	p := all["plugin"].Defaults.(*config.Plugin)
	for _, g := range c.file.Groups {
		if len(g.Hosts) > 0 && !g.Block.Range().Overlaps(target.Range()) {
			continue
		}
		for _, b := range slices.Concat(g.For(clusterfile.Master), g.For(clusterfile.Agent)) {
			if b.Type != "plugin" || !slices.Equal(b.Labels, target.Labels) || b.TypeRange.Start.Byte > target.TypeRange.Start.Byte {
				continue
			}
			c.decode(b, all["plugin"])
			for _, inner := range b.Body.Blocks {
				if inner.Type == "registry" {
					c.decode(inner, all["registry"])
					p.Registry = all["registry"].Defaults.(*config.Images)
				}
			}
		}
	}
	p.Kind, p.Name = target.Labels[0], target.Labels[1]
	return *p
}

// decode stores a block's known values in into.Defaults.
func (c *checker) decode(b *hclsyntax.Block, into config.Block) {
	for _, a := range into.Attributes {
		if value := valueOf(b, a.Name, c.eval); value.IsWhollyKnown() && !value.IsNull() {
			_ = a.Set(value) // checkBlock reports invalid values
		}
	}
}

// schemaOf reads a plugin's signed statement, or asks the program beside this one. It never starts a program that the file chooses.
func schemaOf(ctx context.Context, p config.Plugin) (*pluginv1.Block, error) {
	if p.Binary != "" {
		return nil, errors.New("its program is on the machines")
	}
	self, err := os.Executable()
	if err != nil {
		return nil, fmt.Errorf("find this program: %w", err)
	}
	spec := plugin.Spec{Kind: p.Kind, Name: p.Name, Version: p.Version, Binary: p.Path(filepath.Dir(self))}
	if filepath.Dir(spec.Binary) != filepath.Dir(self) {
		return nil, errors.New("its name is invalid")
	}
	if spec.Source, err = new(config.Settings).SourceOf(p); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, schemaTimeout)
	defer cancel()
	locked, err := pluginlock.Describe(ctx, spec)
	return locked.Schema, err
}

func rulesOf(schema *pluginv1.Block) *rules {
	r := &rules{attributes: map[string]rule{}, blocks: map[string]*rules{}}
	for _, a := range schema.GetAttributes() {
		r.attributes[a.GetName()] = rule{
			check:     func(v cty.Value) error { return config.CheckValue(a, v) },
			hasSecret: func(v cty.Value) bool { return hasSecret(a, v) },
		}
	}
	for _, t := range schema.GetBlocks() {
		inner := rulesOf(t.GetBlock())
		if t.GetNesting() == pluginv1.Nesting_NESTING_LABELLED {
			inner.labels = []string{config.LabelName(t)}
		}
		r.blocks[t.GetName()] = inner
	}
	return r
}

// hasSecret reports whether the value of a sensitive attribute, or of a sensitive member inside it, is written in the file.
func hasSecret(a *pluginv1.Attribute, v cty.Value) bool {
	if a.GetSensitive() {
		return isWritten(v)
	}
	if !v.IsKnown() || v.IsNull() || !v.CanIterateElements() {
		return false
	}
	for key, element := range v.Elements() {
		inner := &pluginv1.Attribute{Type: a.GetType().GetElement()}
		for _, member := range a.GetType().GetAttributes() {
			if key.RawEquals(cty.StringVal(member.GetName())) {
				inner = member
			}
		}
		if hasSecret(inner, element) {
			return true
		}
	}
	return false
}
