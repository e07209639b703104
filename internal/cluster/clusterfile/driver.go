package clusterfile

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
)

// wantsGPUs reports whether the agent's defaults have the plugin isolator-gpu. An agent that has had GPUs keeps the plugin when
// the driver vanishes, because the plugin reports them as missing, so that the agent can keep its tasks.
func (m *Member) wantsGPUs() bool { return (hasDriver() || m.hasHadGPUs()) && m.canStartGPUPlugin() }

// canStartGPUPlugin reports whether isolator-gpu is installed and in the lock file. A build without a C compiler lacks it.
func (m *Member) canStartGPUPlugin() bool {
	self, err := os.Executable()
	lock, _ := os.ReadFile(strings.TrimSuffix(m.OwnFile, ".hcl") + ".lock.json") // without the file, no plugin is locked
	return err == nil && exists(filepath.Join(filepath.Dir(self), "isolator-gpu")) && bytes.Contains(lock, []byte(`"isolator gpu"`))
}

// hasDriver reports whether the library of NVIDIA's driver is installed.
func hasDriver() bool {
	folders := []string{"/usr/lib64", "/usr/lib", "/usr/lib/x86_64-linux-gnu", "/usr/lib/aarch64-linux-gnu"}
	return slices.ContainsFunc(folders, func(folder string) bool { return exists(filepath.Join(folder, "libnvidia-ml.so.1")) })
}

// hasHadGPUs reports whether isolator-gpu has ever found GPUs for the agent.
func (m *Member) hasHadGPUs() bool {
	return exists(filepath.Join(m.Folder, "plugins", "isolator-gpu", "gpus.json"))
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// WatchDefaults returns a function that reports whether the daemon must restart to get what the machine has gained: NVIDIA's driver
// was installed, or has begun to work. Call WatchDefaults before loading the configuration, and the function only once the daemon is up.
// It costs a few calls to stat.
func (m *Member) WatchDefaults() (changed func() bool) {
	s, err := readSetup(filepath.Dir(m.OwnFile))
	if err != nil || m.Daemon != Agent || !s.Traits.Containers {
		return func() bool { return false }
	}
	wanted, startedWithGPUs := m.wantsGPUs(), sync.OnceValue(m.hasHadGPUs)
	return func() bool { return !wanted && m.wantsGPUs() || !startedWithGPUs() && m.hasHadGPUs() }
}
