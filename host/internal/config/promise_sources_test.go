//go:build linux

package config

import (
	"strings"
	"testing"

	pluginv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/plugin/v1"
)

// Lock files of format 2 can be read without losing any field. This test isn't in promise_test.go, because that file
// is also run against old commits, which don't have format 2.
func TestPromisedLockWithSources(t *testing.T) {
	t.Parallel()
	promisedLock(t, "lock-with-sources", Lock{Format: lockFormatSources, Plugins: map[string]Locked{LockKey("hook", "site"): {
		Platforms: map[string]string{"linux/amd64": strings.Repeat("ab", 32), "linux/arm64": strings.Repeat("cd", 32)},
		Name:      "site", Version: "1.2.0", Services: []string{"mezzo.hook.v1.HookService"}, Schema: &pluginv1.Block{},
	}}})
}
