package launcher

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// Only the first thread of mezzo-init is sure to be in its container, so nothing may enter the namespaces of the others.
func TestOtherThreadsOfInitAreNotEntered(t *testing.T) {
	t.Parallel()
	const python = "/usr/bin/python3"
	fakeInit := filepath.Join(t.TempDir(), initName)
	if err := exec.CommandContext(t.Context(), "cp", python, fakeInit).Run(); err != nil {
		t.Fatal(err)
	}
	for program, want := range map[string]bool{python: true, fakeInit: false} {
		folder := namespaceFolder(&record{Guest: true, Pid: withoutFirstThread(t, program)})
		if _, err := os.Stat(folder + "/ns/net"); (err == nil) != want {
			t.Errorf("%s: found %s: %v", program, folder, err)
		}
	}
}
