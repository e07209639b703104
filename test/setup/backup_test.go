//go:build linux

package setup

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/restic"
	"github.com/mezzo-cluster/mezzo/test/promises/recorded"
)

// A master keeps backups by itself, and sends them to restic. Both restore. One that fails or is overdue is a problem, and replaces none.
func TestBackupsByDefault(t *testing.T) { //nolint:paralleltest // it starts many daemons
	cache, err := os.UserCacheDir()
	recorded.Must(t, err)
	_, release, _ := strings.Cut(restic.DefaultImage, ":")
	program, err := os.ReadFile(filepath.Join(cache, "mezzo-test", "restic-"+release, "bin", "restic"))
	recorded.Must(t, err)
	shared := t.TempDir()
	recorded.Must(t, os.WriteFile(filepath.Join(shared, "restic"), program, 0o755))
	runSettings(t, shared, "", "backups.sh")
}
