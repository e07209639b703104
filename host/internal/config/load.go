package config

import (
	"fmt"
	"os"
	"path/filepath"
	"sort"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"

	"github.com/mezzo-cluster/mezzo/internal/cluster/clusterfile"
	"github.com/mezzo-cluster/mezzo/internal/encoding/hclfile"
)

// Load reads a file, or all *.hcl files in a folder in the order of their names. Later files override earlier ones. Variables get
// their values from [hclfile.OfProcess]. If a plugin block has no checksum, Load takes it from the lock file, see [Lock]. An invalid
// configuration returns an *[hclfile.Error].
//
// A file from `mezzo cluster init` or `join` overrides the release's defaults and the revision of the cluster's file that its daemon runs.
func Load(path string) (*Settings, error) { return loadLocked(path, nil) }

// LoadAt is like Load, but with another revision of the cluster's file.
func LoadAt(path string, revision clusterfile.Revision) (*Settings, error) {
	return loadLocked(path, &revision)
}

func loadLocked(path string, at *clusterfile.Revision) (*Settings, error) {
	s, err := loadUnlocked(path, at)
	if err != nil {
		return nil, err
	}
	if err := s.pin(path); err != nil {
		return nil, err
	}
	return s, nil
}

// LoadUnlocked is like Load, but ignores the lock file. Use it to write a new one.
func LoadUnlocked(path string) (*Settings, error) { return loadUnlocked(path, nil) }

func loadUnlocked(path string, at *clusterfile.Revision) (*Settings, error) {
	files, err := filesAt(path)
	if err != nil {
		return nil, err
	}
	r := &reader{settings: &Settings{Files: files, Log: newLog()}, sources: map[string][]byte{}, inputs: hclfile.OfProcess()}
	for _, file := range files {
		source, err := hclfile.ReadText(file)
		if err != nil {
			return nil, fmt.Errorf("read configuration: %w", err)
		}
		var stack *clusterfile.Stack
		if file == path {
			if stack, err = clusterfile.Load(file, source, at); err != nil {
				return nil, err
			}
		}
		if stack == nil {
			r.read(file, source)
		} else {
			r.addLayers(stack)
		}
	}
	r.finish()
	if err := hclfile.NewError(r.diags, r.sources); err != nil {
		return nil, err
	}
	return r.settings, nil
}

func filesAt(path string) ([]string, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, fmt.Errorf("read configuration: %w", err)
	}
	if !info.IsDir() {
		return []string{path}, nil
	}
	files, err := filepath.Glob(filepath.Join(escapeGlob(path), "*.hcl"))
	if err != nil {
		return nil, fmt.Errorf("read configuration: %w", err)
	}
	if len(files) == 0 {
		return nil, fmt.Errorf("read configuration: the folder %s has no *.hcl files", path)
	}
	sort.Strings(files)
	return files, nil
}

func escapeGlob(path string) string {
	return strings.NewReplacer(`\`, `\\`, `*`, `\*`, `?`, `\?`, `[`, `\[`).Replace(path)
}

// reader collects the settings and errors of all files.
type reader struct {
	settings *Settings
	sources  map[string][]byte
	inputs   hclfile.Inputs
	diags    hcl.Diagnostics
	// body has the valid blocks of all files. incomplete is set if a file has a syntax error.
	body       hclsyntax.Body
	incomplete bool
	// seen has the position of each top-level block, by blockName.
	seen map[string]hcl.Range
}

var fileSchema = &hcl.BodySchema{Blocks: append(hclfile.Blocks(), []hcl.BlockHeaderSchema{
	{Type: "master"}, {Type: "agent"}, {Type: "log"}, {Type: "tracing"}, {Type: "plugin", LabelNames: []string{"kind", "name"}},
}...)}

// read parses a file, and adds its blocks to those of earlier files.
func (r *reader) read(file string, source []byte) {
	r.sources[file] = hclfile.Text(source)
	body, diags := hclfile.Parse(file, source)
	if diags.HasErrors() {
		r.diags, r.incomplete = append(r.diags, diags...), true
		return
	}
	r.add(file, body)
}

func (r *reader) addLayers(stack *clusterfile.Stack) {
	r.sources, r.inputs = stack.Sources(), stack.Inputs
	for _, l := range stack.Layers {
		r.add(l.Name, l.Body)
	}
}

func (r *reader) add(file string, body *hclsyntax.Body) {
	content, diags := body.Content(fileSchema)
	r.diags = append(r.diags, diags...)
	valid, seen := map[hcl.Body]bool{}, map[string]int{}
	for _, b := range content.Blocks {
		valid[b.Body] = true
	}
	for _, b := range body.Blocks {
		switch name := blockName(b.Type, b.Labels); {
		case !valid[b.Body]:
		case seen[name] > 0 && b.Type != "locals":
			r.diags = append(r.diags, mistake(b.DefRange(), "Duplicate block", "%s is already defined at %s:%d.", name, file, seen[name]))
		default:
			seen[name], r.body.Blocks = b.TypeRange.Start.Line, append(r.body.Blocks, b)
		}
	}
}

// evaluate applies later files to earlier ones, gives variables and locals their values, and decodes the blocks.
func (r *reader) evaluate() {
	if r.incomplete {
		return
	}
	s := r.settings
	overrideAll(&r.body)
	options := hclfile.Options{Functions: hclfile.Functions(filepath.Dir(s.Files[0])), Flag: "--var"}
	scope, _, diags := hclfile.Evaluate(&r.body, r.inputs, options)
	if r.diags = append(r.diags, diags...); diags.HasErrors() {
		return
	}
	s.body, s.scope, s.Warnings, r.seen = &hclsyntax.Body{Blocks: r.body.Blocks}, scope, scope.Warnings, map[string]hcl.Range{}
	for _, b := range r.body.Blocks {
		r.seen[blockName(b.Type, b.Labels)] = b.DefRange()
		r.diags = append(r.diags, r.block(b.AsHCLBlock(), scope.Context)...)
	}
}

func (r *reader) block(block *hcl.Block, eval *hcl.EvalContext) (diags hcl.Diagnostics) {
	switch s := r.settings; block.Type {
	case "master":
		s.Master, diags = decodeMaster(block, eval, r.sources)
	case "agent":
		s.Agent, diags = decodeAgent(block, eval, r.sources)
	case "log":
		_, diags = decode(block.Body, eval, s.Log.fields())
	case "tracing":
		s.Tracing = newTracing()
		_, diags = decode(block.Body, eval, s.Tracing.fields())
	case "plugin":
		diags = hintAtConfig(block, r.plugin(block, eval))
	}
	return diags
}

// finish decodes the files that were read, and checks the configuration as a whole.
func (r *reader) finish() {
	s := r.settings
	if r.evaluate(); r.diags.HasErrors() {
		return
	}
	if s.Master == nil && s.Agent == nil {
		at := hcl.Range{Filename: s.Files[0]}
		r.diags = append(r.diags, mistake(at, "Nothing to run", "There is no master or agent block."))
		return
	}
	if s.Master != nil && len(s.Of("allocator")) == 0 {
		r.diags = append(r.diags, mistake(r.seen["master"], "Missing plugin",
			"A master needs an allocator. Add a block such as plugin \"allocator\" \"drf\" {}."))
	}
	if m, a := s.Master, s.Agent; m != nil && a != nil && m.PluginDir != a.PluginDir {
		r.diags = append(r.diags, mistake(r.seen["agent"], "Different plugin folders",
			"The master's plugin_dir is %q and the agent's is %q. They must be the same in one configuration. If a plugin is in another folder, set binary in its block.",
			m.PluginDir, a.PluginDir))
	}
	if a := s.Agent; a != nil && len(a.Masters) == 0 && s.Master == nil {
		r.diags = append(r.diags, mistake(r.seen["agent"], "Missing attribute",
			"An agent needs masters, a list of host:port addresses such as [\"10.0.0.1:5050\"]."))
		return
	}
	r.checkAuthentication()
	s.Warnings = append(s.Warnings, s.openWarnings()...)
	s.Warnings = append(s.Warnings, s.secretWarnings()...)
	if s.Master != nil {
		s.Warnings = append(s.Warnings, prefixWarnings(s.Master.Authentication)...)
	}
	if a := inner(s.body, "agent").Attributes["resources"]; a != nil {
		s.Warnings = append(s.Warnings, resourceWarnings(s.Agent.Resources, a.SrcRange)...)
	}
	if s.Agent != nil {
		s.Warnings = append(s.Warnings, prefixWarnings(s.Agent.Authentication)...)
	}
	for _, p := range s.Plugins {
		if p.User == "nobody" {
			s.Warnings = append(s.Warnings, fmt.Sprintf("%s %q runs as nobody. Tasks can run as nobody, too, and could kill the plugin: "+
				"set user = \"dynamic\", a user that no task can have", p.Kind, p.Name))
		}
	}
}
