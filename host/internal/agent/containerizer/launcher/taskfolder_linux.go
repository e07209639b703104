package launcher

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/container/jobproto"
	"github.com/mezzo-cluster/mezzo/internal/sys/proc"
	"github.com/mezzo-cluster/mezzo/sdk"
)

// taskFolder is a folder of a container, which mezzo-fetch reads. It stays readable after the container's processes have ended.
type taskFolder struct {
	program string
	root    *os.File // the container's root, or its sandbox
	path    string
	began   uint64 // see proc.Process.Start
	created instant
	setUp   int64 // see record.SetUp
	// firstID is the ID that the root's files show on the machine if they belong to the container's root user.
	firstID int
}

// openTaskFolder returns nil if the container's first process has ended.
func openTaskFolder(program string, r *record, path string) (f *taskFolder, err error) {
	first, err := proc.Find(r.Pid, r.Start, "")
	if first == nil {
		return nil, err
	}
	defer first.Close()
	f = &taskFolder{program: program, path: path, began: r.Start, created: r.Created, setUp: r.SetUp}
	root := r.Heritage.Sandbox
	if filepath.IsAbs(path) {
		if r.Image == nil || r.Heritage.Mapped && r.Heritage.FirstID == 0 {
			return nil, sdk.Errorf(sdk.InvalidArgument, "the task has no image, or a release before 0.2.0 has started it in a user namespace")
		}
		root, f.firstID = "/proc/"+strconv.Itoa(r.Pid)+"/root", int(r.Heritage.FirstID)
	}
	f.root, err = os.Open(root)
	switch {
	case first.Ended(): // its PID may belong to another process by now
		f.close()
		return nil, nil //nolint:nilnil // see above
	case err != nil:
		return nil, fmt.Errorf("open the task's files: %w", err)
	}
	return f, nil
}

func (f *taskFolder) close() { _ = f.root.Close() }

func thisInstant() instant {
	var uptime unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_BOOTTIME, &uptime) // every kernel has that clock
	return instant{Wall: time.Now().UnixNano(), Uptime: uptime.Nano()}
}

// cutoffs returns the times after which a change of a file, or of a folder, counts as the task's own. If the clock has been set
// since the container was created, it returns the earlier of the two readings, so that a doubt leads to a copy.
func (f *taskFolder) cutoffs(now instant) (files, folders int64) {
	const tick = int64(10 * time.Millisecond) // the unit of a process's start, and the most by which the times of files lag
	const longSetUp = int64(5 * time.Second)
	boot := now.Wall - now.Uptime
	if f.created == (instant{}) {
		began := boot + int64(f.began)*tick //nolint:gosec // far below the limit
		return began, began + longSetUp
	}
	created := min(f.created.Wall, boot+f.created.Uptime)
	return created - tick, created + cmp.Or(f.setUp, longSetUp)
}

// look reports whether the task has changed anything in the folder.
func (f *taskFolder) look(ctx context.Context) (jobproto.Capture, error) {
	var state strings.Builder
	err := f.run(ctx, "look", &state)
	return jobproto.Capture{State: jobproto.CaptureState(state.String())}, err
}

// pack writes the folder as a tar archive.
func (f *taskFolder) pack(ctx context.Context, to io.Writer) error { return f.run(ctx, "pack", to) }

// run starts mezzo-fetch with the container's map of IDs, so that it sees the owners that the task sees, and that volumes store.
func (f *taskFolder) run(ctx context.Context, command string, output io.Writer) error {
	program, err := os.Open(f.program) // the container's users may be unable to reach its path
	if err != nil {
		return err
	}
	defer program.Close()
	var complaint strings.Builder
	files, folders := f.cutoffs(thisInstant())
	args := []string{"folder", command, f.path, strconv.FormatInt(files, 10), strconv.FormatInt(folders, 10)}
	cmd := exec.CommandContext(ctx, "/proc/self/fd/4", args...) //nolint:gosec // our own program
	cmd.Dir, cmd.Env, cmd.Stdout, cmd.Stderr, cmd.ExtraFiles = "/", []string{}, output, &complaint, []*os.File{f.root, program}
	if f.firstID != 0 {
		ids := []syscall.SysProcIDMap{{HostID: f.firstID, Size: math.MaxUint16 + 1}}
		cmd.SysProcAttr = &syscall.SysProcAttr{
			Cloneflags: syscall.CLONE_NEWUSER, UidMappings: ids, GidMappings: ids, GidMappingsEnableSetgroups: true,
			Credential: &syscall.Credential{},
		}
	}
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("read the task's %.300s: %.500s", f.path, cmp.Or(strings.TrimSpace(complaint.String()), err.Error()))
	}
	return nil
}
