//go:build unix

package daemon

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// With the key, any user of the machine could pose as the leader, and so run jobs as any team.
func TestReadableKeyIsRefused(t *testing.T) {
	t.Parallel()
	c := &Config{RaftKeyFile: filepath.Join(t.TempDir(), "jobs.key")}
	if err := os.WriteFile(c.RaftKeyFile, []byte(strings.Repeat("k", 32)), 0o600); err != nil {
		t.Fatal(err)
	}
	for mode, refused := range map[os.FileMode]bool{0o600: false, 0o640: false, 0o644: true} {
		if err := os.Chmod(c.RaftKeyFile, mode); err != nil {
			t.Fatal(err)
		}
		if _, err := c.StoreOptions(slog.New(slog.DiscardHandler)); (err != nil) != refused {
			t.Errorf("mode %v: error = %v", mode, err)
		}
	}
}
