package daemon

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"slices"

	"github.com/mezzo-cluster/mezzo/host/internal/config"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin"
	"github.com/mezzo-cluster/mezzo/internal/sys/winenv"
	"github.com/mezzo-cluster/mezzo/sdk/proto/kind"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// usesLinux reports whether an agent with this launcher setting runs Linux containers.
func usesLinux(launcher string) bool {
	return runtime.GOOS == "linux" && isRoot() && (launcher == "linux" || launcher == "")
}

// loadsRuntime reports whether an agent with this launcher setting loads a runtime plugin.
func loadsRuntime(launcher string) bool { return usesLinux(launcher) || runtime.GOOS == "windows" }

// runtimeProgram returns the path of the runtime plugin. It looks first in the given folder, which holds mezzod, and then in plugin_dir.
func runtimeProgram(folder string, conf *config.Agent) string {
	const name = "isolator-" + runtime.GOOS
	if _, err := os.Stat(config.Program(folder, name)); err != nil && conf.PluginDir != "" {
		folder = conf.PluginDir
	}
	return config.Program(folder, name)
}

// CheckRuntime returns an error if a program that the agent needs to run tasks is missing. The needed programs depend on the
// current user and machine. It returns nil if the configuration has no agent, or names another operating system's launcher.
func CheckRuntime(s *config.Settings) error {
	if s.Agent == nil || !slices.Contains([]string{"", "posix", runtime.GOOS}, s.Agent.Launcher) {
		return nil
	}
	self, err := os.Executable()
	if err != nil {
		return fmt.Errorf("find mezzo-init: %w", err)
	}
	need := func(what, path string) error {
		_, err := os.Stat(path)
		if errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("there is no %s %s, so the agent can't run tasks; install it there, or reinstall Mezzo", what, path)
		}
		return err
	}
	for _, name := range []string{"mezzo-init", "mezzo-fetch"} {
		err = errors.Join(err, need("program", config.Program(filepath.Dir(self), name)))
	}
	if loadsRuntime(s.Agent.Launcher) {
		err = errors.Join(err, need("plugin program", runtimeProgram(filepath.Dir(self), s.Agent)))
	}
	return err
}

// builtInPlugins returns the plugins that load without a plugin block. The only one is the container runtime, if the agent needs it.
func (a *agentDaemon) builtInPlugins() []plugin.Spec {
	if !loadsRuntime(a.conf.Launcher) {
		return nil
	}
	self, _ := os.Executable() // if this fails, newContainerizer reports the same error
	s := plugin.Spec{Kind: kind.Isolator, Name: runtime.GOOS, BuiltIn: true, Binary: runtimeProgram(filepath.Dir(self), a.conf)}
	for slices.ContainsFunc(a.Settings.Of(kind.Isolator), func(p config.Plugin) bool { return p.Name == s.Name }) {
		s.Name += "-built-in" // a configured isolator already uses this name
	}
	values := plugin.Values{"init_path": config.Program(filepath.Dir(self), "mezzo-init"), "runtime_dir": a.runtimeDir()}
	if s.Config = values; runtime.GOOS == "windows" {
		s.Env = winenv.Names()
	}
	return []plugin.Spec{s}
}

func offersPort53(conf *config.Agent) bool {
	offered, _ := resource.Parse(conf.Resources, conf.DefaultRole) // invalid resources are reported when the agent builds its inventory
	dns := resource.Ranges{{Begin: 53, End: 53}}
	return !offered.Filter(func(r resource.Resource) bool { return r.Name == "ports" && r.Ranges.Contains(dns) }).IsEmpty()
}

func isBuiltIn(p *plugin.Plugin) bool { return p.Spec().BuiltIn }
