//go:build linux

package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/plugintest"
)

// The conformance tests, against this program as it is shipped.
func TestConformance(t *testing.T) {
	t.Parallel()
	binary := filepath.Join(t.TempDir(), "volume-local")
	build := exec.CommandContext(t.Context(), "go", "build", "-o", binary, ".")
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	plugintest.Test(t, plugintest.Options{
		Kind: "volume", Binary: binary, Config: `{"size":"8388608"}`, BadConfigs: []string{`{"path":"volumes"}`, `{"path":"/"}`, `{"size":"1024"}`},
		Timeout: 20 * time.Second,
	})
}
