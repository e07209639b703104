//go:build linux && !cgroups2

package linux_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// wantUnified says whether the tests need cgroups of version 2.
const wantUnified = false

// testMain builds mezzo-init, mezzo-fetch and isolator-linux and runs the tests. If a test started it as an agent, it is that.
func testMain(m *testing.M) int {
	if folder := os.Getenv(agentVariable); folder != "" {
		beAgent(folder)
	}
	folder, err := os.MkdirTemp("", "mezzo-init-*")
	if err == nil {
		err = os.Chmod(folder, 0o755) // the tasks of some tests run as another user
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer func() { _ = os.RemoveAll(folder) }()
	initPath, fetchPath = filepath.Join(folder, "mezzo-init"), filepath.Join(folder, "mezzo-fetch")
	build := exec.Command("go", "build", "-trimpath", "-ldflags=-s -w", "-o", folder+"/",
		"github.com/mezzo-cluster/mezzo/plugins/isolator-linux/mezzo-init", "github.com/mezzo-cluster/mezzo/host/cmd/mezzo-fetch",
		"github.com/mezzo-cluster/mezzo/plugins/isolator-linux")
	build.Env, build.Stderr = append(os.Environ(), "CGO_ENABLED=0"), os.Stderr
	if err := build.Run(); err != nil {
		fmt.Fprintln(os.Stderr, "build the programs:", err)
		return 1
	}
	return m.Run()
}

// TestSources reads the programs' source files, so that the go tool doesn't use cached results after they change.
func TestSources(t *testing.T) {
	t.Parallel()
	files, err := filepath.Glob("../../../../cmd/mezzo-fetch/*.go")
	if err != nil || len(files) == 0 {
		t.Fatal(files, err)
	}
	more, _ := filepath.Glob("../../../../../plugins/isolator-linux/*/*.go")
	for _, f := range append(files, more...) {
		if _, err := os.ReadFile(f); err != nil {
			t.Error(err)
		}
	}
}
