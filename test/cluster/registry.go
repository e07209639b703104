//go:build linux

package cluster

import (
	"cmp"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
)

// Registry is Debian's docker-registry on loopback.
type Registry struct {
	Address string
	// Dir is where the registry stores pushed images.
	Dir string
	// Stop stops the server. It's also called when the test ends.
	Stop func()
}

// StartRegistry starts an empty registry. Pass extra settings in env, such as REGISTRY_AUTH=htpasswd.
func StartRegistry(t testing.TB, env ...string) *Registry {
	t.Helper()
	r := &Registry{Address: FreeAddress(t), Dir: t.TempDir()}
	config := Write(t, t.TempDir(), "registry.yml", fmt.Sprintf("version: 0.1\nstorage: {filesystem: {rootdirectory: %q}}\nhttp: {addr: %q}\n", r.Dir, r.Address))
	cache := cmp.Or(os.Getenv("XDG_CACHE_HOME"), filepath.Join(os.Getenv("HOME"), ".cache"))
	cmd := exec.Command(filepath.Join(cache, "mezzo-test/docker-registry/usr/bin/docker-registry"), "serve", config)
	cmd.Env = append([]string{"OTEL_TRACES_EXPORTER=none"}, env...)
	if err := cmd.Start(); err != nil {
		t.Fatalf("%v: run scripts/deps base", err)
	}
	r.Stop = sync.OnceFunc(func() {
		_ = cmd.Process.Signal(syscall.SIGKILL)
		_ = cmd.Wait()
	})
	t.Cleanup(r.Stop)
	Eventually(t, "the registry listens", func() error {
		conn, err := net.Dial("tcp", r.Address)
		if err != nil {
			return err
		}
		return conn.Close()
	})
	return r
}

// Vendor publishes plugins.
type Vendor struct {
	// Key is the public key, for trusted_keys. KeyFile is the path of the private key.
	Key, KeyFile string
}

// NewVendor returns a vendor with a new signing key.
func NewVendor(t *testing.T) *Vendor {
	t.Helper()
	name := filepath.Join(t.TempDir(), "vendor")
	r := Command(t, "mezzo", "plugin", "keygen", name)
	if r.Status != 0 {
		t.Fatal(r)
	}
	words := strings.Fields(r.Stdout)
	return &Vendor{Key: words[len(words)-1], KeyFile: name + ".key"}
}

// Publish publishes a version to a repository or a folder.
func (v *Vendor) Publish(t *testing.T, source, version string, programs ...string) {
	t.Helper()
	if r := Command(t, "mezzo", append([]string{"plugin", "publish", "--key", v.KeyFile, source + ":" + version}, programs...)...); r.Status != 0 {
		t.Fatal(r)
	}
}
