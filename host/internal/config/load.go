package config

import (
	"fmt"
	"os"
	"path/filepath"
	"sort"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
)

// Load reads a file, or all *.hcl files in a folder in the order of their names. If a plugin block has no checksum,
// Load takes it from the lock file, see [Lock]. An invalid configuration returns an *[Error].
func Load(path string) (*Settings, error) {
	s, err := LoadUnlocked(path)
	if err != nil {
		return nil, err
	}
	if err := s.pin(path); err != nil {
		return nil, err
	}
	return s, nil
}

// LoadUnlocked is like Load, but ignores the lock file. Use it to write a new one.
func LoadUnlocked(path string) (*Settings, error) {
	files, err := filesAt(path)
	if err != nil {
		return nil, err
	}
	r := &reader{settings: &Settings{Files: files, Log: newLog()}, sources: map[string][]byte{}}
	for _, file := range files {
		source, err := readText(file)
		if err != nil {
			return nil, fmt.Errorf("read configuration: %w", err)
		}
		r.read(file, source)
	}
	r.finish()
	if err := newError(r.diags, r.sources); err != nil {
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
	diags    hcl.Diagnostics
	// seen has the position of each block that is only allowed once.
	seen map[string]hcl.Range
}

var fileSchema = &hcl.BodySchema{Blocks: []hcl.BlockHeaderSchema{
	{Type: "master"}, {Type: "agent"}, {Type: "log"}, {Type: "tracing"}, {Type: "plugin", LabelNames: []string{"kind", "name"}},
}}

func (r *reader) read(file string, source []byte) {
	r.sources[file] = source
	parsed, diags := hclsyntax.ParseConfig(source, file, hcl.InitialPos)
	if diags.HasErrors() {
		r.diags = append(r.diags, firstSyntaxError(diags)...)
		return
	}
	content, diags := parsed.Body.Content(fileSchema)
	r.diags = append(r.diags, diags...)
	eval := evalContext(filepath.Dir(file))
	for _, block := range content.Blocks {
		r.block(block, eval)
	}
}

func (r *reader) block(block *hcl.Block, eval *hcl.EvalContext) {
	var diags hcl.Diagnostics
	s := r.settings
	switch block.Type {
	case "master":
		if r.once("master", block) {
			s.Master, diags = decodeMaster(block, eval, r.sources)
		}
	case "agent":
		if r.once("agent", block) {
			s.Agent, diags = decodeAgent(block, eval, r.sources)
		}
	case "log":
		if r.once("log", block) {
			_, diags = decode(block.Body, eval, s.Log.fields())
		}
	case "tracing":
		if r.once("tracing", block) {
			s.Tracing = newTracing()
			_, diags = decode(block.Body, eval, s.Tracing.fields())
		}
	case "plugin":
		if r.once(fmt.Sprintf("plugin %q %q", block.Labels[0], block.Labels[1]), block) {
			diags = r.plugin(block, eval)
		}
	}
	r.diags = append(r.diags, diags...)
}

// once reports a second block of the same name.
func (r *reader) once(name string, block *hcl.Block) bool {
	if r.seen == nil {
		r.seen = map[string]hcl.Range{}
	}
	if first, ok := r.seen[name]; ok {
		r.diags = append(r.diags, mistake(block.DefRange, "Duplicate block", "%s is already defined at %s:%d.",
			name, first.Filename, first.Start.Line))
		return false
	}
	r.seen[name] = block.DefRange
	return true
}

// finish checks the configuration as a whole.
func (r *reader) finish() {
	s := r.settings
	if r.diags.HasErrors() {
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
