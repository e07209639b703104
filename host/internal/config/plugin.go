package config

import (
	"encoding/hex"
	"fmt"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"time"

	"github.com/hashicorp/hcl/v2"

	"github.com/mezzo-cluster/mezzo/internal/encoding/display"
	"github.com/mezzo-cluster/mezzo/sdk/proto/kind"
)

// Plugin is a plugin block.
type Plugin struct {
	Kind string // one of kind.Names
	Name string
	// Enabled can be false to switch off a plugin that an earlier file or the release's defaults have.
	Enabled bool
	// Binary is the program. By default, it's KIND-NAME in plugin_dir.
	Binary string
	// SHA256 is the program's checksum. By default, it comes from the lock file.
	//
	// It's in lower-case hexadecimal, or empty.
	SHA256 string
	// Source is where the daemon fetches the program, in place of `binary`: a repository such as "registry.example.com/acme/hook-site", or a
	// folder that `mezzo plugin publish` or `copy` has filled. Its last part, or the block's name, must be the plugin's name. See
	// docs/extensions.md#install-from-a-source.
	Source string
	// Version is the exact version to fetch from `source`.
	Version string
	// TrustedKeys are public keys of minisign, or the contents of their files. The daemon only runs versions from `source` that one of them
	// has signed.
	TrustedKeys []string
	// Registry says how to reach the registry of Source. If it's nil, the agent's images block does.
	Registry *Images
	// User is the user that runs the plugin, by name or number. By default, it's the daemon's. With "dynamic", the plugin gets a user ID
	// that no account, task or other plugin has. Plugins of two daemons on one machine can get the same ID only if their runtime_dir
	// differs. Isolators and volume plugins need root.
	User string
	// Group is the group that runs the plugin, by name or number. By default, it's the user's own.
	Group string
	// Timeout is the limit for one call. By default, it depends on the plugin's kind.
	Timeout time.Duration
	// Env has the names of the daemon's environment variables that the plugin gets.
	Env []string
	// Drivers are the names of the drivers that a volume plugin handles. By default, it's the plugin's name. "*" stands for all that no
	// other plugin has.
	Drivers []string
	// TLS can be "off" for plugins that don't support TLS. That's safe, because only the daemon can open the plugin's Unix socket. It
	// isn't possible on Windows.
	TLS string
	// Cgroup is nil if the plugin doesn't get its own cgroup.
	Cgroup *Cgroup

	config pluginConfig
	// at is the position of the block.
	at hcl.Range
}

// pluginConfig is a plugin's config block. It is read later, when the plugin's schema is known.
type pluginConfig struct {
	body    hcl.Body // nil if there is no config block
	at      hcl.Range
	places  map[string]hcl.Range // positions of the plugin block's attributes and blocks, by name
	eval    *hcl.EvalContext
	sources map[string][]byte
}

// Callers check the lengths: a pattern with a count takes a kilobyte of memory for each character.
var (
	namePattern     = regexp.MustCompile(`^[a-z0-9][a-z0-9_-]*$`)
	driverPattern   = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]*$`)
	variablePattern = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_]*$`)
)

func newPlugin() Plugin { return Plugin{Enabled: true, TLS: "auto"} }

func (p *Plugin) fields() []field {
	return append([]field{
		boolean("enabled", &p.Enabled),
		path("binary", &p.Binary),
		text("sha256", &p.SHA256).and(p.checkSHA256),
		text("user", &p.User),
		text("group", &p.Group),
		duration("timeout", &p.Timeout).between(&p.Timeout, time.Millisecond, time.Hour),
		texts("env", &p.Env).and(p.checkEnv),
		texts("drivers", &p.Drivers).and(p.checkDrivers),
		oneOf("tls", &p.TLS, "auto", "off"),
	}, p.sourceFields()...)
}

func (p *Plugin) checkSHA256() error {
	sum, err := hex.DecodeString(p.SHA256)
	if err != nil || len(sum) != 32 {
		return fmt.Errorf("a SHA-256 checksum has 64 hexadecimal digits; sha256sum FILE prints it")
	}
	p.SHA256 = hex.EncodeToString(sum)
	return nil
}

func (p *Plugin) checkEnv() error {
	for _, name := range p.Env {
		if !variablePattern.MatchString(name) {
			return fmt.Errorf("%q is not a variable name; env lists names of the daemon's variables to pass on, without values", name)
		}
	}
	return nil
}

func (p *Plugin) checkDrivers() error {
	if p.Kind != kind.Volume {
		return fmt.Errorf("only volume plugins have drivers")
	}
	for _, name := range p.Drivers {
		if name != "*" && (len(name) > 128 || !driverPattern.MatchString(name)) {
			return fmt.Errorf("%q is not the name of a driver, such as \"nfs\" or \"csi.example.com\"", name)
		}
	}
	return nil
}

// DriverNames returns what tasks can name to use a volume plugin.
func (p *Plugin) DriverNames() []string {
	if p.Kind == kind.Volume && len(p.Drivers) == 0 {
		return []string{p.Name}
	}
	return p.Drivers
}

// checkUnique reports a driver that another plugin has, too.
func (r *reader) checkUnique(p Plugin, content *hcl.BodyContent) hcl.Diagnostics {
	at := p.at
	if drivers, ok := content.Attributes["drivers"]; ok {
		at = drivers.Range
	}
	for _, other := range r.settings.Of(kind.Volume) {
		for _, name := range p.DriverNames() {
			if other.Name != p.Name && slices.Contains(other.DriverNames(), name) {
				return hcl.Diagnostics{mistake(at, "Duplicate driver", "%s has the driver %q, too.", other, name)}
			}
		}
	}
	return nil
}

func (r *reader) plugin(block *hcl.Block, eval *hcl.EvalContext) hcl.Diagnostics {
	p := newPlugin()
	p.Kind, p.Name, p.at = block.Labels[0], block.Labels[1], block.DefRange
	content, bad := decode(block.Body, eval, p.fields(), []hcl.BlockHeaderSchema{{Type: "config"}, {Type: "cgroup"}, {Type: "registry"}}...)
	if !p.Enabled {
		r.settings.disabled = append(r.settings.disabled, p)
		return bad
	}
	diags := append(r.checkLabels(p, block), bad...)
	diags = append(diags, r.checkUnique(p, content)...)
	p.config = pluginConfig{at: block.DefRange, eval: eval, sources: r.sources, places: map[string]hcl.Range{}}
	for name, attribute := range content.Attributes {
		p.config.places[name] = attribute.Range
	}
	for _, inner := range content.Blocks {
		if _, twice := p.config.places[inner.Type]; twice {
			diags = append(diags, mistake(inner.DefRange, "Duplicate block", "A plugin has one %s block.", inner.Type))
			continue
		}
		p.config.places[inner.Type] = inner.DefRange
		switch inner.Type {
		case "cgroup":
			diags = append(diags, p.cgroup(inner, eval)...)
		case "registry":
			diags = append(diags, p.registry(inner, eval)...)
		default:
			p.config.body, p.config.at = inner.Body, inner.DefRange
		}
	}
	diags = append(diags, p.checkSource()...)
	r.settings.Plugins = append(r.settings.Plugins, p)
	return diags
}

func (r *reader) checkLabels(p Plugin, block *hcl.Block) hcl.Diagnostics {
	var diags hcl.Diagnostics
	k, known := kind.Find(p.Kind)
	if !known {
		diags = append(diags, mistake(block.LabelRanges[0], "Unknown kind of plugin", "%s",
			sentence(fmt.Errorf("%q is not one of %s%s", p.Kind, Quoted(kind.Names()), display.Suggest(p.Kind, kind.Names())))))
	}
	if len(p.Name) > 63 || !namePattern.MatchString(p.Name) {
		diags = append(diags, mistake(block.LabelRanges[1], "Invalid plugin name",
			"%q must have at most 63 lower-case letters, digits, \"-\" and \"_\", and begin with a letter or digit.", p.Name))
	}
	if others := r.settings.Of(p.Kind); k.Single && len(others) > 0 {
		diags = append(diags, mistake(block.DefRange, "Too many plugins", "Only one %s is allowed, and %q is already configured.", p.Kind, others[0].Name))
	}
	return diags
}

// Path returns the path of the plugin's program: Binary, or KIND-NAME in pluginDir.
func (p Plugin) Path(pluginDir string) string {
	if p.Binary != "" {
		return p.Binary
	}
	return Program(pluginDir, p.Kind+"-"+p.Name)
}

// Program returns the path of a program in a folder, with the extension that this system needs.
func Program(folder, name string) string {
	if runtime.GOOS == "windows" {
		name += ".exe"
	}
	return filepath.Join(folder, name)
}

// String returns the plugin's kind and name, such as `allocator "drf"`.
func (p Plugin) String() string { return fmt.Sprintf("%s %q", p.Kind, p.Name) }
