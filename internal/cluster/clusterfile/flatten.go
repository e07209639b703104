package clusterfile

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"

	"github.com/mezzo-cluster/mezzo/internal/encoding/hclfile"
)

// orderSuffix ends the path that lists the plugins of a kind, if they aren't in alphabetical order. Plugins run in their order.
const orderSuffix = " (order)"

// flattener merges layers into Settings.
type flattener struct {
	settings Settings
	layer    Layer
	// repeats counts the blocks with each path.
	repeats map[string]int
}

func flatten(d Daemon, layers []Layer) Settings {
	f := &flattener{settings: Settings{}, repeats: map[string]int{}}
	prefix := map[Daemon]string{Scheduler: "scheduler."}[d]
	plugins := map[string][]string{}
	for _, f.layer = range layers {
		// Only a plugin's schema says whether the blocks in its config merge or replace each other, so all of those are listed.
		maps.DeleteFunc(f.repeats, func(path string, _ int) bool { return !strings.Contains(path, ".config.") })
		f.addBody(prefix, f.layer.Body)
		for _, b := range f.layer.Body.Blocks {
			if b.Type == "plugin" && len(b.Labels) == 2 && !slices.Contains(plugins[b.Labels[0]], b.Labels[1]) {
				plugins[b.Labels[0]] = append(plugins[b.Labels[0]], b.Labels[1])
			}
		}
	}
	for kind, names := range plugins {
		if !slices.IsSorted(names) {
			f.settings["plugin."+kind+orderSuffix] = strings.Join(names, ", ")
		}
	}
	return f.settings
}

func (f *flattener) addBody(prefix string, body *hclsyntax.Body) {
	for name, a := range body.Attributes {
		if MergesByName(prefix + name) {
			f.addEntries(prefix+name, a)
		} else {
			f.settings[prefix+name] = f.text(a.Expr)
		}
	}
	for _, b := range body.Blocks {
		if declares(b) {
			continue
		}
		path := prefix + blockPath(b)
		earlier := f.repeats[path]
		f.repeats[path]++
		if earlier > 0 {
			path = fmt.Sprintf("%s[%d]", path, earlier)
		}
		if !slices.Contains([]string{"master", "agent", "log", "images", "config"}, b.Type) { // these mean nothing while they're empty
			f.settings[path] = blockText
		}
		f.addBody(path+".", b.Body)
	}
}

// addEntries gives each attribute or resource a path of its own. If their names depend on the machine, it lists the whole expressions.
func (f *flattener) addEntries(path string, a *hclsyntax.Attribute) {
	if IsNull(a) {
		maps.DeleteFunc(f.settings, func(other, _ string) bool { return strings.HasPrefix(other, path+".") })
		f.settings[path] = "null"
		return
	}
	entries := f.entries(a.Expr)
	if entries == nil {
		f.settings[path] = strings.TrimPrefix(f.settings[path]+", "+f.text(a.Expr), ", ")
	}
	for key, text := range entries {
		f.settings[path+"."+key] = text
	}
}

// entries returns nil if the names can't be known without a machine.
func (f *flattener) entries(expr hclsyntax.Expression) Settings {
	entries := Settings{}
	if object, ok := expr.(*hclsyntax.ObjectConsExpr); ok {
		for _, item := range object.Items {
			key, problems := item.KeyExpr.Value(nil)
			if problems.HasErrors() || key.Type() != cty.String || key.IsNull() {
				return nil
			}
			entries[key.AsString()] = f.text(item.ValueExpr)
		}
		return entries
	}
	value, problems := expr.Value(nil)
	if problems.HasErrors() {
		return nil
	}
	split, err := Split(value)
	for _, e := range split {
		entries[e.Key] = strings.TrimPrefix(entries[e.Key]+", "+hclfile.Quote(e.Value), ", ")
	}
	if err != nil {
		return nil
	}
	return entries
}

func (f *flattener) text(expr hclsyntax.Expression) string {
	written := func(e hclsyntax.Expression) string { return string(e.Range().SliceBytes(f.layer.Source)) }
	if f.layer.file == nil {
		return written(expr)
	}
	var definitions []string
	for _, b := range f.layer.file.Declarations(&hclsyntax.Attribute{Expr: expr}).Blocks {
		for name, a := range b.Body.Attributes {
			if b.Type == "locals" {
				definitions = append(definitions, "local."+name+" = "+written(a.Expr))
			} else if name == "default" {
				definitions = append(definitions, "var."+b.Labels[0]+" = "+written(a.Expr))
			}
		}
	}
	slices.Sort(definitions)
	return strings.TrimSuffix(written(expr)+" # "+strings.Join(definitions, ", "), " # ")
}
