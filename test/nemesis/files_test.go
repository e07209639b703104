//go:build linux

package nemesis

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
)

const (
	filesVolume = "lab_files"
	// repository is the secret of the volume's backups. All machines share its folder.
	repository = "RESTIC_REPOSITORY=/srv\nRESTIC_PASSWORD=game day\n"
)

// files is a service with a volume that a developer keeps backing up, moving and restoring. The developer changes the files before each
// of these operations, and compares them afterward. A listing is the output of testdata/files.sh.
type files struct {
	*game

	// version counts the changes of the files.
	version int
	// backups has the listing of the latest backup that has succeeded, and of the later ones whose commands have failed. A command can
	// fail while its backup goes on.
	backups []string
	// finished is set once each kind of operation has succeeded after the last fault.
	finished atomic.Bool
}

// volumeOperation runs one command, given the files' listing. It returns the listings that the volume may have afterward.
type volumeOperation func(ctx context.Context, before string) (allowed []string, _ error)

func operationLane(kind job.OperationKind) string { return fmt.Sprintf("%ss of a volume", kind) }

func (f *files) start() {
	developer := f.members[lab]
	must(f.t, developer.push(f.t.Context(), "restic:1", resticImage(f.t)))
	secrets := job.Submission{Secrets: map[string][]byte{"backups": []byte(repository)}}
	must(f.t, developer.post(f.t.Context(), f.anyScheduler(), "/v1/jobs", secrets))
	developer.start("files")
	f.client(f.keepCopying)
}

func (f *files) keepCopying(ctx context.Context) {
	cycle := []job.OperationKind{job.MoveVolume, job.RestoreVolume, job.BackUpVolume}
	persist(ctx, func() error { return f.check(ctx, job.BackUpVolume) })
	for n := 0; f.pause(8 * time.Second); n++ {
		_ = f.check(ctx, cycle[n%len(cycle)]) // a fault may make it fail
	}
	for _, kind := range cycle {
		persist(ctx, func() error { return f.check(ctx, kind) })
	}
	f.finished.Store(true)
}

// persist repeats an attempt until it succeeds, or the game ends.
func persist(ctx context.Context, attempt func() error) {
	for attempt() != nil {
		if backoff.Sleep(ctx, time.Second) != nil {
			return
		}
	}
}

// check changes the files, runs an operation, and compares the files with what it should have left. It returns the operation's error.
func (f *files) check(ctx context.Context, kind job.OperationKind) error {
	run := map[job.OperationKind]volumeOperation{job.BackUpVolume: f.backUp, job.MoveVolume: f.move, job.RestoreVolume: f.restore}[kind]
	f.version++
	before := f.list(ctx, f.version)
	from := f.now()
	allowed, err := run(ctx, before)
	f.note(operationLane(kind), from, err)
	if after := f.list(ctx, 0); ctx.Err() == nil && !slices.Contains(allowed, after) {
		f.breach(copiesExact, "after the %s at %s (error: %v), the files are\n%sand not\n%s", kind, f.clock(from), err, after, allowed[0])
	}
	return err
}

// list waits until the volume has no operation, and returns its listing. If version isn't 0, it first makes that change.
func (f *files) list(ctx context.Context, version int) (listing string) {
	persist(ctx, func() error {
		from := f.now()
		_, err := f.idleVolume(ctx)
		if err == nil {
			listing, err = f.members[lab].mezzo(ctx, "exec", "files", "--", "sh", "/files.sh", strconv.Itoa(version))
		}
		f.note("listings of a volume", from, err)
		return err
	})
	return listing
}

// idleVolume returns the volume's status, or an error if an operation is running.
func (f *files) idleVolume(ctx context.Context) (job.VolumeStatus, error) {
	var all []job.VolumeStatus
	if err := f.members[lab].get(ctx, f.anyScheduler(), "/v1/volumes", &all); err != nil {
		return job.VolumeStatus{}, err
	}
	for _, v := range all {
		if v.Name == filesVolume && v.State == job.VolumePresent && (v.Operation == nil || !v.Operation.Phase.Active()) {
			return v, nil
		}
	}
	return job.VolumeStatus{}, errors.New("the volume is busy or missing")
}

func (f *files) command(ctx context.Context, kind job.OperationKind, flags ...string) error {
	args := append([]string{"job", "volume", string(kind), filesVolume}, flags...)
	_, err := f.members[lab].mezzoWithin(ctx, recoveryTime, args...)
	return err
}

func (f *files) backUp(ctx context.Context, before string) ([]string, error) {
	err := f.command(ctx, job.BackUpVolume)
	if err == nil {
		f.backups = nil
	}
	f.backups = append(f.backups, before)
	return []string{before}, err
}

func (f *files) restore(ctx context.Context, before string) ([]string, error) {
	if err := f.command(ctx, job.RestoreVolume); err != nil {
		return append([]string{before}, f.backups...), err
	}
	return f.backups, nil
}

func (f *files) move(ctx context.Context, before string) ([]string, error) {
	v, err := f.idleVolume(ctx)
	if err != nil {
		return []string{before}, err
	}
	target := f.machines[machineNamed(v.Host)%machines+1].name
	if err := f.command(ctx, job.MoveVolume, "--to", target); err != nil {
		return []string{before}, err
	}
	persist(ctx, func() (err error) {
		v, err = f.idleVolume(ctx)
		return err
	})
	if ctx.Err() == nil && v.Host != target {
		f.breach(copiesExact, "the move to %s has succeeded, but the volume is on %s", target, v.Host)
	}
	return []string{before}, nil
}

func (f *files) judge() {}

func (f *files) whole(ctx context.Context, _ time.Duration) error {
	return errors.Join(f.succeeded(0, operationLane(job.BackUpVolume)), serving(ctx, f.members[lab], "files", 1))
}

func (f *files) finish(context.Context) error {
	if !f.finished.Load() {
		return errors.New("the volume hasn't been moved, restored and backed up since the last fault")
	}
	return nil
}
