package admin

import (
	"bytes"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/plugin"
	"github.com/mezzo-cluster/mezzo/sdk/proto/kind"
)

// A plugin that the daemon wasn't started with can't be reloaded, and the log says what to do.
func TestHangupAfterAddingPlugin(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "mezzo.hcl")
	text := `
master { data_dir = "/nowhere" }
plugin "allocator" "drf" {}
`
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	var log bytes.Buffer
	ReloadAll(t.Context(), plugin.New(plugin.Options{}), path, "/nowhere", kind.OfMaster(), slog.New(slog.NewTextHandler(&log, nil)))
	if want := `msg="new plugin not started: restart the daemon to add it" kind=allocator plugin=drf`; !strings.Contains(log.String(), want) {
		t.Errorf("log %q", &log)
	}
}
