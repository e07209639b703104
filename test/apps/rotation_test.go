//go:build linux

package apps

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/mezzo-cluster/mezzo/test/lan"
)

// `mezzo cluster rotate` restarts monitoring and heads, and nothing else. Logins, identity tokens and stored jobs work afterward.
// With --compromised, the tokens and secrets from before don't.
func TestRotationReachesAllHolders(t *testing.T) {
	shared := t.TempDir()
	saveMonitoringImages(t, shared)
	if err := os.CopyFS(filepath.Join(shared, "mezzo_framework"), os.DirFS("../../sdk/python/mezzo_framework")); err != nil {
		t.Fatal(err)
	}
	t.Log(lan.RunMachines(t, shared, lan.Source(t, "testdata/rotation.sh"), `^all steps have passed$`))
}
