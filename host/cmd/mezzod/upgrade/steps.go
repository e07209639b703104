package upgrade

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/machine"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/step"
)

const action = "upgrade"

// The files of an upgrade. One release writes them and the next one reads them, so don't change them, nor the steps' messages.
const (
	packageFile, unpackedDir = "package", "unpacked"
	// A trial is confirmed by removing trialFile, and given up by renaming it to undoFile. So only one of the two can happen.
	trialFile, undoFile = "trial.json", "undo.json"
	// startsFile gets a byte for each start of the agent in a trial.
	startsFile = "starts"
	// While the new or the old version of a file isn't in use, it waits beside that file, with one of these endings.
	newEnding, oldEnding = ".mezzo-new", ".mezzo-old"
)

// Steps returns what the command runs on the machines.
func Steps() map[string]step.Func {
	return map[string]step.Func{
		"status": step.JSON(readStatus), "prepare": step.JSON(prepare), "receive": receive, "stage": step.JSON(stage),
		"check": step.JSON(check), "try": step.JSON(try), "watch": step.JSON(watch), "confirm": step.JSON(confirm),
		"undo": step.JSON(undo), "install": step.JSON(install), "tidy": step.JSON(tidy),
		"relaunch": func(ctx context.Context, m *machine.Machine, _ io.Reader) (any, error) {
			return nil, m.RelaunchScheduler(ctx)
		},
	}
}

// status is where a machine stands.
type status struct {
	// Scheduler is the Raft address of the machine's job scheduler, if it has one.
	Arch, InstalledFrom, Scheduler string
	// Build is what the machine has on disk. Its daemons may still run another.
	Build build
	// Claimed is set from the first step of an upgrade until the last.
	Claimed, InTrial bool
}

func readStatus(ctx context.Context, m *machine.Machine, _ any) (status, error) {
	trying := inTrial(m) // first, so that the build isn't from before the trial's end
	b, err := describe(ctx, m)
	return status{runtime.GOARCH, installedFrom(ctx, m), m.SchedulerAddress(), b, exists(claimFile(m)), trying}, err
}

// cleanup is the input of the step "tidy". A machine keeps its claim while it needs further steps.
type cleanup struct{ KeepClaim bool }

// tidy removes the package and its files.
func tidy(_ context.Context, m *machine.Machine, c cleanup) (any, error) {
	if inTrial(m) {
		return nil, errors.New("the machine is still in its trial")
	}
	if err := errors.Join(removeAll(m, newEnding), removeAll(m, oldEnding), os.RemoveAll(work(m))); err != nil || c.KeepClaim {
		return nil, err
	}
	return nil, os.RemoveAll(claimFile(m))
}

// folders returns the folders in which an upgrade replaces files.
func folders(m *machine.Machine) []string {
	return []string{m.Programs(), m.ConfigDir(), filepath.Dir(commandFile(m))}
}

// filesWith returns the installed files beside which a version with an ending waits.
func filesWith(m *machine.Machine, ending string) (files []string) {
	for _, dir := range folders(m) {
		entries, _ := os.ReadDir(dir) // staging has written to these folders
		for _, e := range entries {
			if name, found := strings.CutSuffix(e.Name(), ending); found {
				files = append(files, filepath.Join(dir, name))
			}
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(files)))
}

func removeAll(m *machine.Machine, ending string) (err error) {
	for _, file := range filesWith(m, ending) {
		err = errors.Join(err, os.RemoveAll(file+ending))
	}
	return err
}

// commandFile returns the path of mezzo, which `make install` and the packages put into another folder than the other programs.
func commandFile(m *machine.Machine) string {
	file := filepath.Join(m.Programs(), "mezzo")
	target, _ := filepath.EvalSymlinks(file)
	return cmp.Or(target, file)
}

// lockedFiles returns the configuration files that have a lock file.
func lockedFiles(m *machine.Machine) []string {
	if m.SchedulerAddress() == "" {
		return []string{m.AgentFile()}
	}
	return []string{m.AgentFile(), filepath.Join(m.ConfigDir(), "master.hcl")}
}

// work returns a path in the upgrade's folder.
func work(m *machine.Machine, name ...string) string {
	return filepath.Join(m.Programs(), ".upgrade", filepath.Join(name...))
}

func unpacked(m *machine.Machine, path string) string { return work(m, unpackedDir, "usr", path) }

// claimFile is a symbolic link to the ID of the machine that is upgrading the programs.
func claimFile(m *machine.Machine) string { return work(m) + "-by" }

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

func encode(value any) []byte {
	data, _ := json.Marshal(value) // can't fail for the steps' messages
	return data
}
