//go:build linux

package setup

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/mezzo-cluster/mezzo/test/cluster"
	"github.com/mezzo-cluster/mezzo/test/lan"
	"github.com/mezzo-cluster/mezzo/test/promises/recorded"
)

// runSettings runs a script from testdata/settings, after some shell assignments. It logs what the commands have printed.
func runSettings(t *testing.T, shared, variables, name string) {
	t.Helper()
	script := variables + lan.Source(t, "testdata/settings/prelude.sh", "testdata/settings/"+name)
	t.Log(lan.RunMachines(t, shared, script, `^all steps have passed$`))
}

// publishMine signs versions of the isolator in testdata/settings/mine, and puts them into the folder mine.
func publishMine(t *testing.T, shared string, vendor *cluster.Vendor, versions ...string) {
	t.Helper()
	for _, version := range versions {
		program := filepath.Join(t.TempDir(), "isolator-mine")
		build := exec.CommandContext(t.Context(), "go", "build", "-ldflags", "-s -w -X main.version="+version, "-o", program,
			"./testdata/settings/mine")
		if out, err := build.CombinedOutput(); err != nil {
			t.Fatalf("build the isolator: %v: %s", err, out)
		}
		vendor.Publish(t, filepath.Join(shared, "mine"), version, program)
	}
}

// On three masters and two more machines, one command each changes a setting, installs a signed plugin, and upgrades it. Bad changes
// stop at one machine. All the while, a service's clients lose no request, and no task restarts.
func TestClusterFileOnFiveMachines(t *testing.T) {
	t.Parallel()
	shared, vendor := t.TempDir(), cluster.NewVendor(t)
	lan.ShareHAProxy(t, shared)
	publishMine(t, shared, vendor, "1.0.0", "1.1.0", "1.2.0")
	runSettings(t, shared, fmt.Sprintf("KEY=%q", vendor.Key), "five-machines.sh")
}

// Mistakes are refused before any machine changes, and machines go back by themselves from those that no check can find.
func TestBadClusterFiles(t *testing.T) {
	t.Parallel()
	shared := t.TempDir()
	publishMine(t, shared, cluster.NewVendor(t), "1.0.0")
	runSettings(t, shared, fmt.Sprintf("KEY=%q", cluster.NewVendor(t).Key), "bad-files.sh")
}

// Machines that are off, lose power halfway, or join later end up with the cluster's file, also if the command dies.
func TestMachinesFollowTheClusterFile(t *testing.T) {
	t.Parallel()
	shared, vendor := t.TempDir(), cluster.NewVendor(t)
	publishMine(t, shared, vendor, "1.0.0")
	guide, err := os.ReadFile(filepath.Join(cluster.Suite.Root, "docs/cluster-file.md"))
	recorded.Must(t, err)
	cluster.Write(t, shared, "cluster-file.md", string(guide))
	runSettings(t, shared, fmt.Sprintf("KEY=%q", vendor.Key), "following.sh")
}

// A cluster from the latest release's init gets today's defaults with one command, and keeps what its operator has edited.
func TestAdoptClusterOfTheRelease(t *testing.T) {
	t.Parallel()
	runSettings(t, t.TempDir(), fmt.Sprintf("RELEASE=%q", recorded.Programs(t, recorded.Release)), "adopt.sh")
}

// A service leaves a machine whose attributes no longer match, but only once it can run elsewhere.
func TestServiceMovesWhenAttributesChange(t *testing.T) {
	t.Parallel()
	runSettings(t, t.TempDir(), "", "moving.sh")
}
