//go:build linux

package setup

import (
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"testing"

	"github.com/mezzo-cluster/mezzo/test/cluster"
	"github.com/mezzo-cluster/mezzo/test/lan"
	"github.com/mezzo-cluster/mezzo/test/promises/recorded"
)

// runUpgrade runs a script from testdata/upgrade. The folder shared/next has programs of today's source that call themselves v99.0.0.
func runUpgrade(t *testing.T, shared, variables, name string) {
	t.Helper()
	goBuild(t, nil, "-ldflags", "-s -w -X github.com/mezzo-cluster/mezzo/internal/version.version=v99.0.0", "-o", shared+"/next/",
		"./host/cmd/mezzo", "./host/cmd/mezzod", "./frameworks/jobs/cmd/mezzo-jobs")
	script := lan.Source(t, "testdata/settings/prelude.sh", "testdata/fleet/prelude.sh",
		"testdata/upgrade/prelude.sh", "testdata/upgrade/"+name)
	t.Log(lan.RunMachines(t, shared, variables+" ARCH="+runtime.GOARCH+script, `^all steps have passed$`))
}

func goBuild(t *testing.T, env []string, arguments ...string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "go", append([]string{"build", "-trimpath", "-tags", "grpcnotrace"}, arguments...)...)
	cmd.Dir, cmd.Env = cluster.Suite.Root, append(append(os.Environ(), "CGO_ENABLED=0"), env...)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("go build: %v: %s", err, out)
	}
}

// One command upgrades three masters and two more machines in order. A service's clients lose no request, and no task restarts.
func TestUpgradeFiveMachines(t *testing.T) {
	t.Parallel()
	shared := t.TempDir()
	lan.SaveHAProxyImage(t, shared)
	runUpgrade(t, shared, "", "five-machines.sh")
}

// Bad packages and unfit machines are refused before any machine changes, and leave nothing behind.
func TestUpgradeRefuses(t *testing.T) {
	t.Parallel()
	shared, other := t.TempDir(), map[string]string{"amd64": "arm64", "arm64": "amd64"}[runtime.GOARCH]
	goBuild(t, []string{"GOARCH=" + other}, "-o", shared+"/foreign", "./test/setup/testdata/upgrade/empty")
	runUpgrade(t, shared, "", "refusals.sh")
}

// An upgrade continues after the command's death, and after a power cut in a trial.
func TestUpgradeContinues(t *testing.T) {
	t.Parallel()
	runUpgrade(t, t.TempDir(), "", "continuing.sh")
}

// If the leader's power fails before its upgrade, the other agents wait until it's back.
func TestUpgradeWaitsForLeader(t *testing.T) {
	t.Parallel()
	runUpgrade(t, t.TempDir(), "", "leader-off.sh")
}

// A machine goes back from a bad build, and by itself if the command dies.
func TestUpgradeGoesBack(t *testing.T) {
	t.Parallel()
	runUpgrade(t, t.TempDir(), "", "going-back.sh")
}

// Daemons of the latest release can't receive programs. Once their operator has installed new ones, the command restarts the scheduler.
func TestUpgradeRestartsSchedulerOfTheRelease(t *testing.T) {
	t.Parallel()
	runUpgrade(t, t.TempDir(), fmt.Sprintf("RELEASE=%q", recorded.Programs(t, recorded.Release)), "release.sh")
}
