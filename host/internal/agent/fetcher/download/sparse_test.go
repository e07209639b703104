//go:build linux

package download_test

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/fetcher"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/fetcher/download"
)

// Holes in sparse files take no disk space, but they need a limit, because reading them takes time that isn't charged to any task.
func TestHolesHaveALimit(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	shell(t, dir, "truncate -s 40M a b; tar --sparse -cf a.tar a b")
	_, _, err := fetch(t, download.Config{MaxBytes: 1 << 20}, fetcher.URI{Value: filepath.Join(dir, "a.tar"), Extract: true})
	if err == nil || !strings.Contains(err.Error(), "sparse files") || !strings.Contains(err.Error(), "fetcher_max_size") {
		t.Errorf("got %v", err)
	}
}
