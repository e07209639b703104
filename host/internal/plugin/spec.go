package plugin

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"path/filepath"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/artifact"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin/cgroup"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	pluginv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/plugin/v1"
)

// Config is a plugin's configuration as the operator wrote it.
type Config interface {
	// JSON checks the configuration against the plugin's schema and returns it as JSON.
	JSON(schema *pluginv1.Block) ([]byte, error)
	// Explain converts the plugin's diagnostics to warnings and an error that show the lines of the configuration
	// they're about. The error is nil if there are only warnings.
	Explain(schema *pluginv1.Block, diagnostics []*pluginv1.Diagnostic) (warnings []string, err error)
	// At returns an error that shows the line of an attribute or block in the plugin's block.
	At(name string, err error) error
}

// Values is the configuration of a plugin that has no block.
type Values map[string]string

// JSON implements Config.
func (v Values) JSON(*pluginv1.Block) ([]byte, error) { return json.Marshal(v) }

// Explain implements Config.
func (Values) Explain(schema *pluginv1.Block, diagnostics []*pluginv1.Diagnostic) ([]string, error) {
	return explain(Spec{}, schema, diagnostics)
}

// At implements Config.
func (Values) At(_ string, err error) error { return err }

// Spec says which plugin to run, and how.
type Spec struct {
	Kind string
	Name string
	// Binary is the absolute path of the program.
	Binary string
	// SHA256 is the program's checksum in lower-case hexadecimal. It may be empty unless Options.RequireChecksum is
	// set.
	SHA256 string
	// Source is where the program comes from, or nil if it's local. Version is the version to run. Binary and SHA256 are empty until
	// the program is fetched.
	Source  *artifact.Source
	Version string
	// User and Group are who runs it. Empty means the host's own.
	User  string
	Group string
	// Cgroup runs each process in a control group of its own, with these limits. Nil means no control group.
	Cgroup *cgroup.Limits
	// Timeout limits each call. Zero means the default of the plugin's kind.
	Timeout time.Duration
	// Env has the names of environment variables that the plugin gets from the host.
	Env []string
	// Drivers are what tasks can name to use a volume plugin.
	Drivers []string
	// Plain turns TLS off, for plugins whose TLS library doesn't accept go-plugin's certificates.
	Plain bool
	// ToolsOnly starts the plugin just for its tools. It must have tools, and needn't be able to do anything else.
	ToolsOnly bool
	// BuiltIn says that the daemon has chosen the plugin itself. The build or the package vouches for it, so it needs no checksum. If it
	// doesn't start, the daemon runs without it and keeps trying.
	BuiltIn bool
	// Config may be nil, which means an empty configuration.
	Config Config

	history history   // empty for a local program
	good    *lastGood // replaces the program and the configuration on disk
}

// String returns the plugin's name for error messages: `allocator "drf"`.
func (s Spec) String() string { return fmt.Sprintf("%s %q", s.Kind, s.Name) }

// processName returns the name of the plugin's processes: "allocator-drf". Inspect knows neither kind nor name, so it
// gets the file's name.
func (s Spec) processName() string {
	if s.Kind == "" {
		return filepath.Base(s.Binary)
	}
	return s.Kind + "-" + s.Name
}

// at adds the configuration line of an attribute or block to an error, if there is a configuration.
func (s Spec) at(name string, err error) error {
	if s.Config == nil {
		return err
	}
	return s.Config.At(name, err)
}

// Options apply to all plugins of a host. Zero durations mean the defaults.
type Options struct {
	// RuntimeDir has the plugins' sockets. Only one host can use it at a time, and Start removes everything in it. The
	// path must be short, since a socket's path can have only 107 bytes.
	RuntimeDir string
	// UsersDir is where hosts claim dynamic users. All hosts on a machine should use the same one. The default is RuntimeDir.
	// If it's set, it must belong to root or the host's user, and not be writable by all. Daemons have their RuntimeDir in it.
	UsersDir string
	// DataDir has a folder for each plugin's own data.
	DataDir string
	// Cgroup is the parent of the plugins' control groups, as a path relative to the hierarchies. Only one host can use
	// it at a time, and Start kills and removes everything in it.
	Cgroup string
	// RequireChecksum rejects plugins without a configured checksum.
	RequireChecksum bool
	// Logger gets the plugins' output and the host's messages about them.
	Logger *slog.Logger
	// Seed seeds the random part of the back-off.
	Seed uint64
	// Documents is the daemon's copy of the shared documents. The default is an empty one.
	Documents *replica.Replica
	// OnTrial reports whether the daemon may have to go back to earlier specs. The host then keeps all programs. It may be nil.
	OnTrial func() bool

	StartTimeout   time.Duration // from starting a process until it is configured; default 30 s
	StopTimeout    time.Duration // for each step of stopping; default 5 s
	DrainTimeout   time.Duration // for calls in flight when a plugin is replaced; default 30 s
	PinTimeout     time.Duration // for pins when a plugin is replaced; default 1 s
	HealthInterval time.Duration // between health checks; default 5 s
	HealthTimeout  time.Duration // for a health check; default 5 s. After two failures in a row the process is killed

	users   *dynamicUsers
	sharing *sharing
}

func (o Options) withDefaults() Options {
	for _, d := range []struct {
		to *time.Duration
		is time.Duration
	}{
		{&o.StartTimeout, 30 * time.Second}, {&o.StopTimeout, 5 * time.Second}, {&o.DrainTimeout, 30 * time.Second},
		{&o.HealthInterval, 5 * time.Second}, {&o.HealthTimeout, 5 * time.Second}, {&o.PinTimeout, time.Second},
	} {
		if *d.to == 0 {
			*d.to = d.is
		}
	}
	o.users = &dynamicUsers{ids: map[string]int{}}
	o.sharing = &sharing{changed: make(chan struct{})}
	if o.Documents == nil {
		o.Documents, _ = replica.Open("") // without a folder, it can't fail
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	return o
}

// Description is what a plugin says about itself.
type Description struct {
	Name         string          `json:"name"`
	Version      string          `json:"version"`
	Kinds        []string        `json:"kinds"`
	Services     []string        `json:"services"`
	Capabilities []string        `json:"capabilities,omitempty"`
	Doc          string          `json:"doc,omitempty"`
	Schema       *pluginv1.Block `json:"-"`
	// SHA256 is the checksum of the program that was described.
	SHA256 string `json:"sha256"`
}
