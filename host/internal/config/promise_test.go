//go:build linux

package config

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	pluginv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/plugin/v1"
	"github.com/mezzo-cluster/mezzo/test/promises/recorded"
)

// The lock files of earlier releases can still be read without losing any field.
func TestPromisedLock(t *testing.T) {
	t.Parallel()
	size := &pluginv1.Attribute{Name: "size", Type: &pluginv1.Type{Kind: pluginv1.Kind_KIND_BYTES}, DefaultJson: `"1024"`, Doc: "The size."}
	lock := Lock{Format: lockFormat, Plugins: map[string]Locked{LockKey("isolator", "site"): {
		SHA256: strings.Repeat("ab", 32), Name: "site", Version: "1.2", Services: []string{"mezzo.isolator.v1.IsolatorService"},
		Capabilities: []string{"launch"}, Schema: &pluginv1.Block{Attributes: []*pluginv1.Attribute{size}},
	}}}
	promisedLock(t, "lock", lock)
}

func promisedLock(t *testing.T, name string, lock Lock) {
	t.Helper()
	recorded.Value(t, name, lock, func(text []byte) (Lock, error) {
		path := filepath.Join(t.TempDir(), "agent.hcl")
		recorded.Must(t, os.WriteFile(LockPath(path), text, 0o600))
		return readLock(path)
	})
}
