//go:build linux

package frameworks

import (
	"net/http"
	"net/http/httptest"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// As in the Go client, one https:// is for all addresses without a scheme. Otherwise, a failover would send the secret unencrypted.
func TestPythonKeepsHTTPS(t *testing.T) {
	t.Parallel()
	second := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("the client has used HTTP") }))
	defer second.Close()
	const script = `import sys; from mezzo_framework import Masters; Masters(*sys.argv[1:], principal="web", secret="s").subscribe({})`
	cmd := exec.CommandContext(t.Context(), "/usr/bin/python3", "-B", "-c", script, "https://127.0.0.1:1", second.Listener.Addr().String())
	cmd.Dir = filepath.Join(cluster.Suite.Root, "sdk", "python")
	if out, _ := cmd.CombinedOutput(); !strings.Contains(string(out), "https://"+second.Listener.Addr().String()) {
		t.Errorf("the client hasn't tried the second master with HTTPS: %s", out)
	}
}
