package doctor

import (
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/host/internal/config"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin/admin"
	"github.com/mezzo-cluster/mezzo/internal/encoding/shell"
)

const syncClock = "timedatectl set-ntp true"

// machine is the root folder under which the checks look for /proc, /sys, /dev and /etc. It's "/" except in tests.
type machine string

func (m machine) path(name string) string { return filepath.Join(string(m), name) }

// read returns a file's trimmed text, or "" on error.
func (m machine) read(name string) string {
	text, _ := os.ReadFile(m.path(name))
	return strings.TrimSpace(string(text))
}

func (m machine) has(name string) bool {
	_, err := os.Stat(m.path(name))
	return err == nil
}

func (m machine) hasProgram(name string, folders ...string) bool {
	return slices.ContainsFunc(folders, func(folder string) bool {
		info, err := os.Stat(m.path(filepath.Join(folder, name)))
		return err == nil && !info.IsDir() && info.Mode()&0o111 != 0
	})
}

// usualPath is where the plugins look for the machine's programs.
var usualPath = []string{"/usr/local/sbin", "/usr/local/bin", "/usr/sbin", "/usr/bin", "/sbin", "/bin"}

// install returns the command that installs a package. The package must have the same name in Debian and Fedora.
func (m machine) install(name string) string {
	if m.has("/etc/debian_version") {
		return "apt-get install " + name
	}
	return "dnf install " + name
}

func checkMachine(ctx context.Context, file string, s *config.Settings) []Finding {
	always := append(named("firewall", checkDaemonPorts(ctx, file, s)), named("clock", checkClock())...)
	if s.Agent == nil || s.Agent.Launcher == "posix" {
		return always
	}
	const m = machine("/")
	isolators := isolatorsOf(ctx, s)
	storage := []Finding{warning("sudo mezzo doctor "+shell.Word(file),
		"only root can try to mount an overlay, and run an agent with containers")}
	if os.Geteuid() == 0 {
		storage = m.checkOverlay(ctx, s.Agent.WorkDir, s.Agent.Images.Backend)
	}
	return slices.Concat(
		named("kernel", m.checkKernel(s.Agent.UserNamespaces)),
		named("cgroups", withSettings(isolators["cgroups"], m.checkCgroups)),
		named("sysctls", m.checkSysctls()),
		named("overlay", storage),
		named("network", withSettings(isolators["cluster"], func(c *clusterSettings) []Finding { return m.checkClusterNetwork(ctx, s, c) })),
		named("cni", withSettings(isolators["cni"], m.checkCNI)),
		named("gpus", withSettings(isolators["gpu"], m.checkGPUs)),
		always)
}

// isolatorsOf returns each configured isolator's settings, including defaults. The keys are the names that the plugins
// report. If a plugin or its config block is broken, its settings are empty, and checkConfiguration reports the error.
func isolatorsOf(ctx context.Context, s *config.Settings) map[string]json.RawMessage {
	all := map[string]json.RawMessage{}
	specs, _ := admin.AllSpecs(s)
	for _, spec := range specs {
		if spec.Kind != "isolator" {
			continue
		}
		all[spec.Name] = json.RawMessage{}
		if d, err := plugin.Inspect(ctx, plugin.Options{RequireChecksum: s.Master == nil}, spec); err == nil {
			delete(all, spec.Name)
			settings, _ := spec.Config.JSON(d.Schema)
			all[d.Name] = append(json.RawMessage{}, settings...)
		}
	}
	return all
}

// withSettings decodes a plugin's settings and passes them to the check. It passes nil if the plugin isn't configured.
// If the settings can't be decoded, it returns a warning instead.
func withSettings[T any](text json.RawMessage, check func(*T) []Finding) []Finding {
	if text == nil {
		return check(nil)
	}
	settings := new(T)
	if json.Unmarshal(text, settings) != nil {
		return []Finding{warning("", "not checked: fix the plugin's configuration first")}
	}
	return check(settings)
}

func checkClock() []Finding {
	if state, err := unix.Adjtimex(&unix.Timex{}); err == nil && state == unix.TIME_ERROR {
		return []Finding{warning(syncClock, "nothing keeps the clock right; if it drifts, certificates and tokens are refused")}
	}
	return []Finding{fine("synchronized")}
}
