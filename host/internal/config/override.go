package config

import (
	"fmt"
	"maps"
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"

	"github.com/mezzo-cluster/mezzo/internal/cluster/clusterfile"
	pluginv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/plugin/v1"
)

func blockName(kind string, labels []string) string {
	for _, label := range labels {
		kind += fmt.Sprintf(" %q", label)
	}
	return kind
}

// override merges blocks that have the same name but are in different files. The merged block takes the first block's position,
// and each attribute comes from the last block that sets it. Nested blocks aren't merged, so call override on them, too.
//
// If one file repeats a block, the repeat stays separate, and the decoder accepts or rejects it. If isList returns true
// for a group of blocks, the last file's blocks replace all the others.
func override(blocks hclsyntax.Blocks, isList func(group hclsyntax.Blocks) bool) (out hclsyntax.Blocks) {
	groups := map[string]hclsyntax.Blocks{}
	for _, b := range blocks {
		name := blockName(b.Type, b.Labels)
		groups[name] = append(groups[name], b)
	}
	for _, b := range blocks {
		group := groups[blockName(b.Type, b.Labels)]
		first, last := group[0], group[len(group)-1]
		switch {
		case sameFile(first, last):
			out = append(out, b)
		case b != first: // b was handled along with the group's first block
		case isList(group):
			out = append(out, group[slices.IndexFunc(group, func(o *hclsyntax.Block) bool { return sameFile(o, last) }):]...)
		default:
			out = append(out, merge(group)...)
		}
	}
	return out
}

func sameFile(a, b *hclsyntax.Block) bool { return a.TypeRange.Filename == b.TypeRange.Filename }

// merge combines the group's first block from each file into one new block. It returns the new block, followed by any
// blocks that were repeated within a file. It doesn't modify the group.
func merge(group hclsyntax.Blocks) hclsyntax.Blocks {
	merged, body := *group[0], *group[0].Body
	merged.Body, body.Attributes = &body, maps.Clone(body.Attributes)
	out := hclsyntax.Blocks{&merged}
	for i, b := range group[1:] {
		if sameFile(b, group[i]) {
			out = append(out, b)
			continue
		}
		body.Blocks = slices.Concat(body.Blocks, b.Body.Blocks)
		for name, a := range b.Body.Attributes {
			if clusterfile.IsNull(a) && body.Attributes[name] != nil {
				delete(body.Attributes, name)
			} else {
				body.Attributes[name] = a
			}
		}
	}
	return out
}

// overrideAll applies override at every depth, except inside a plugin's config block, which can't be merged without the plugin's schema.
func overrideAll(body *hclsyntax.Body) {
	isLocals := func(b *hclsyntax.Block) bool { return b.Type == "locals" } // package hclfile merges locals
	locals := slices.DeleteFunc(slices.Clone(body.Blocks), func(b *hclsyntax.Block) bool { return !isLocals(b) })
	body.Blocks = append(locals, override(slices.DeleteFunc(body.Blocks, isLocals), func(group hclsyntax.Blocks) bool {
		// If a file has several blocks for one scheme, it's unclear which block to override. So the last file's blocks replace them all.
		return group[0].Type == "authentication" && len(merge(group)) > 1
	})...)
	for _, b := range body.Blocks {
		if b.Type != "config" {
			overrideAll(b.Body)
		}
	}
}

// overridden calls override on a plugin's config block and all its nested blocks, and returns the result.
func overridden(body hcl.Body, schema *pluginv1.Block) *hclsyntax.Body {
	written, ok := body.(*hclsyntax.Body)
	if !ok {
		return &hclsyntax.Body{}
	}
	types := map[string]*pluginv1.BlockType{}
	for _, t := range schema.GetBlocks() {
		types[t.GetName()] = t
	}
	out := *written
	out.Blocks = override(written.Blocks, func(group hclsyntax.Blocks) bool {
		return types[group[0].Type].GetNesting() == pluginv1.Nesting_NESTING_LIST
	})
	for i, b := range out.Blocks {
		inner := *b
		inner.Body, out.Blocks[i] = overridden(b.Body, types[b.Type].GetBlock()), &inner
	}
	return &out
}
