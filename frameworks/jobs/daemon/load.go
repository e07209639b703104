package daemon

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/gohcl"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/hashicorp/hcl/v2/json"

	"github.com/mezzo-cluster/mezzo/internal/cluster/clusterfile"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/internal/encoding/hclfile"
	"github.com/mezzo-cluster/mezzo/sdk/textfile"
)

// Load reads a configuration file, and normalizes it. A file from `mezzo cluster init` or `join` overrides the release's defaults and the
// revision of the cluster's file that the scheduler runs.
func Load(path string) (*Config, error) { return load(path, nil) }

// LoadAt is like Load, but with another revision of the cluster's file.
func LoadAt(path string, revision clusterfile.Revision) (*Config, error) {
	return load(path, &revision)
}

// CheckRevision says what going from one revision of the cluster's file to another would change, or why the scheduler can't.
func CheckRevision(m *clusterfile.Member, from, to clusterfile.Revision) replica.SettingsCheck {
	c, err := LoadAt(m.OwnFile, to)
	if err != nil {
		return clusterfile.Refusal(err)
	}
	check, err := m.Compare(from, to)
	if err = errors.Join(append(c.loadFiles(), err)...); err != nil {
		return clusterfile.Refusal(err)
	}
	return check
}

func load(path string, at *clusterfile.Revision) (*Config, error) {
	body, scope, err := sourceOf(path, at)
	if err != nil {
		return nil, err
	}
	var eval *hcl.EvalContext
	if scope != nil {
		eval = scope.Context
	}
	c := &Config{}
	if err := asError(path, gohcl.DecodeBody(body, eval, c)); err != nil {
		return nil, err
	}
	if err := c.Normalize(); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return c, nil
}

// sourceOf parses a configuration without decoding it. A file in HCL can have variables and locals. The scope is nil for a JSON file.
func sourceOf(path string, at *clusterfile.Revision) (hcl.Body, *hclfile.Scope, error) {
	source, err := textfile.Read(path)
	if err != nil {
		return nil, nil, fmt.Errorf("read configuration: %w", err)
	}
	if strings.EqualFold(filepath.Ext(path), ".json") {
		file, problems := json.Parse(source, path)
		return file.Body, nil, asError(path, problems)
	}
	body, problems := hclfile.Parse(path, source)
	if problems.HasErrors() {
		return nil, nil, problems
	}
	stack, err := clusterfile.Load(path, source, at)
	if err != nil {
		return nil, nil, err
	}
	inputs := hclfile.OfProcess()
	if stack != nil {
		body, inputs = mergeLayers(stack.Layers), stack.Inputs
	}
	scope, rest, problems := hclfile.Evaluate(body, inputs, hclfile.Options{Flag: "--var"})
	return rest, scope, asError(path, problems)
}

// mergeLayers returns the blocks of all layers, and each attribute from the last layer that has it.
func mergeLayers(layers []clusterfile.Layer) *hclsyntax.Body {
	merged := &hclsyntax.Body{Attributes: hclsyntax.Attributes{}}
	for _, l := range layers {
		merged.Blocks, merged.SrcRange = append(merged.Blocks, l.Body.Blocks...), l.Body.SrcRange
		for name, a := range l.Body.Attributes {
			if clusterfile.IsNull(a) {
				delete(merged.Attributes, name)
			} else {
				merged.Attributes[name] = a
			}
		}
	}
	return merged
}

func asError(path string, problems hcl.Diagnostics) error {
	if !problems.HasErrors() {
		return nil
	}
	first := problems[0]
	if first.Summary, first.Detail = hclfile.Explain(first); first.Subject == nil {
		first.Subject = &hcl.Range{Filename: path}
	}
	return problems
}
