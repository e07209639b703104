package upgrade

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/host/client/fleet"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/machine"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/step"
	"github.com/mezzo-cluster/mezzo/internal/encoding/jsonfile"
	"github.com/mezzo-cluster/mezzo/internal/sys/atomicfile"
)

const poll = 200 * time.Millisecond

// maxStarts ends a trial early if the agent keeps crashing, before the masters give its tasks up.
const maxStarts = 3

// trial is the input of the step "try", and the content of trialFile.
type trial struct {
	Kinds, Files []string
	Timeout      time.Duration
	// Reversible is set if the old programs can read what the new ones store.
	Reversible bool
}

func inTrial(m *machine.Machine) bool { return exists(work(m, trialFile)) || exists(work(m, undoFile)) }

// try puts the new files of some daemons in place. The job scheduler's program waits for its own trial, so that a scheduler that
// crashes in the meantime doesn't come back new.
func try(_ context.Context, m *machine.Machine, t trial) (any, error) {
	t.Files = filesWith(m, newEnding)
	if m.SchedulerAddress() != "" {
		triesScheduler := slices.Contains(t.Kinds, fleet.SchedulerKind)
		t.Files = slices.DeleteFunc(t.Files, func(file string) bool { return (filepath.Base(file) == "mezzo-jobs") != triesScheduler })
	}
	if exists(work(m, undoFile)) {
		return nil, errors.New("the machine has given its trial up")
	}
	if !inTrial(m) {
		if err := t.begin(m); err != nil {
			return nil, err
		}
	}
	if err := step.Detach(m, action, "watch", nil); err != nil {
		return nil, err
	}
	return nil, t.replace(m, newEnding)
}

// begin keeps the old files, and then notes that the machine is in a trial.
func (t trial) begin(m *machine.Machine) error {
	if err := errors.Join(removeAll(m, oldEnding), os.RemoveAll(work(m, startsFile))); err != nil { // those of the last trial
		return err
	}
	for _, file := range t.Files { // with hard links, going back needs no room
		if err := orMissing(os.Link(file, file+oldEnding)); err != nil {
			return err
		}
	}
	if err := syncFolders(m); err != nil {
		return err
	}
	return atomicfile.Write(work(m, trialFile), encode(t), 0o644)
}

// replace renames the files that have an ending. Running programs, such as those of containers, keep the files that they have.
func (t trial) replace(m *machine.Machine, ending string) (err error) {
	for _, file := range t.Files {
		err = errors.Join(err, orMissing(os.Rename(file+ending, file)))
	}
	return errors.Join(err, syncFolders(m))
}

func syncFolders(m *machine.Machine) (err error) {
	for _, dir := range append(folders(m), work(m)) {
		err = errors.Join(err, atomicfile.SyncDir(dir))
	}
	return err
}

func orMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

func confirm(_ context.Context, m *machine.Machine, _ any) (any, error) {
	err := orMissing(os.Remove(work(m, trialFile)))
	return nil, errors.Join(err, syncFolders(m))
}

// undo gives the trial up. The machine then goes back by itself.
func undo(_ context.Context, m *machine.Machine, _ any) (any, error) {
	if err := giveUp(m); err != nil {
		return nil, err
	}
	return nil, step.Detach(m, action, "watch", nil)
}

func giveUp(m *machine.Machine) error {
	err := orMissing(os.Rename(work(m, trialFile), work(m, undoFile)))
	return errors.Join(err, syncFolders(m))
}

// watch goes back unless the trial is confirmed in time, since new programs may cut the machine off.
func watch(ctx context.Context, m *machine.Machine, _ any) (any, error) {
	folder, err := os.Open(work(m))
	if err != nil {
		return nil, err
	}
	defer folder.Close()
	began := time.Now()
	for ; !machine.TryLock(folder); time.Sleep(poll) { // the watcher of the last trial may be ending
		if time.Since(began) > 5*time.Second {
			return "another process watches the trial", nil
		}
	}
	var t trial
	for ; jsonfile.Read(work(m, trialFile), &t) == nil; time.Sleep(poll) {
		if starts, _ := os.ReadFile(work(m, startsFile)); len(starts) >= maxStarts || time.Since(began) > t.Timeout {
			_ = giveUp(m) // the loop tries again
		}
	}
	if err := jsonfile.Read(work(m, undoFile), &t); err != nil {
		return "the trial was confirmed", orMissing(err)
	}
	ending := oldEnding
	if !t.Reversible { // a power loss may have left a mix of files
		ending = newEnding
	}
	if err := t.replace(m, ending); err != nil {
		return nil, err
	}
	if err := m.Restart(ctx, t.Kinds...); err != nil {
		return nil, err
	}
	return "the trial wasn't confirmed", os.Remove(work(m, undoFile))
}

// Resume watches the machine's trial, if it's in one. An agent calls it before it loads anything, because a power loss ends the watcher.
func Resume(agentFile string) error {
	m, err := machine.OfAgent(agentFile)
	if err != nil || !inTrial(m) {
		return nil //nolint:nilerr // the machine was set up by hand
	}
	starts, _ := os.ReadFile(work(m, startsFile))
	return errors.Join(os.WriteFile(work(m, startsFile), append(starts, '.'), 0o644), step.Detach(m, action, "watch", nil))
}
