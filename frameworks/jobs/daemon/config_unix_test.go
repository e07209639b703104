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

func TestReadableSecretsAreWarnedOf(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for mode, warned := range map[os.FileMode]bool{0o600: false, 0o644: true} {
		if err := os.Chmod(path, mode); err != nil {
			t.Fatal(err)
		}
		for _, c := range []Config{{KeyFile: path}, {Teams: []Team{{SecretFile: path}}}} {
			var log strings.Builder
			c.RaftKeyFile = path + ".missing" // so that Run ends before it listens
			err := Run(t.Context(), &c, slog.New(slog.NewTextHandler(&log, nil)))
			if err == nil || strings.Contains(log.String(), "chmod 600 "+path) != warned {
				t.Errorf("mode %v: error = %v, log %q", mode, err, log.String())
			}
		}
	}
}
