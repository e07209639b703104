package daemon

import (
	"os"
	"path/filepath"
	"runtime"
	"slices"

	"github.com/mezzo-cluster/mezzo/host/internal/config"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin"
	"github.com/mezzo-cluster/mezzo/internal/winenv"
	"github.com/mezzo-cluster/mezzo/sdk/proto/kind"
)

// usesLinux reports whether an agent with this setting for its launcher runs Linux containers.
func usesLinux(launcher string) bool {
	return runtime.GOOS == "linux" && isRoot() && (launcher == "linux" || launcher == "")
}

// builtInPlugins returns the plugins that the agent loads without a block: the container runtime, if it needs one.
func (a *agentDaemon) builtInPlugins() []plugin.Spec {
	if !usesLinux(a.conf.Launcher) && runtime.GOOS != "windows" {
		return nil
	}
	const program = "isolator-" + runtime.GOOS
	self, _ := os.Executable() // newContainerizer reports the error
	s := plugin.Spec{Kind: kind.Isolator, Name: runtime.GOOS, BuiltIn: true, Binary: config.Program(filepath.Dir(self), program)}
	if _, err := os.Stat(s.Binary); err != nil && a.conf.PluginDir != "" {
		s.Binary = config.Program(a.conf.PluginDir, program)
	}
	for slices.ContainsFunc(a.Settings.Of(kind.Isolator), func(p config.Plugin) bool { return p.Name == s.Name }) {
		s.Name += "-built-in" // a site's own isolator has the name
	}
	s.Config = plugin.Values{"init_path": config.Program(filepath.Dir(self), "mezzo-init"), "runtime_dir": a.runtimeDir()}
	if runtime.GOOS == "windows" {
		s.Env = winenv.Names()
	}
	return []plugin.Spec{s}
}

func isBuiltIn(p *plugin.Plugin) bool { return p.Spec().BuiltIn }
