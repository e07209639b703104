//go:build unix && !linux

package launcher

import (
	"context"
	"errors"
	"os"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/initproto"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// osProcess is a mezzo-init. There are no pidfds on this system, but as long as mezzo-init runs it locks its status file.
type osProcess struct {
	pid    int
	start  uint64 // not used here
	status string
	child  bool
	done   chan struct{} // closed when it has ended
}

// shortPath returns the folder's path, because there is no shorter one.
func shortPath(folder *os.File) string { return folder.Name() }

// hideControl does nothing: there are no private mounts.
func hideControl(*initproto.Plan, string) {}

// hideFolders does nothing either.
func hideFolders(*initproto.Plan, []string) {}

// hideSockets does nothing either.
func hideSockets(*initproto.Plan, []string) {}

// protectCgroups does nothing: these systems have no cgroups.
func protectCgroups(*initproto.Plan, string) {}

func forkProcess(path string, args, env []string, files []uintptr, _ uintptr, _ string) (*osProcess, error) {
	pid, err := syscall.ForkExec(path, args, &syscall.ProcAttr{
		Dir: "/", Env: env, Files: files, Sys: &syscall.SysProcAttr{Setsid: true},
	})
	if err != nil {
		return nil, err
	}
	p := &osProcess{pid: pid, child: true, done: make(chan struct{})}
	go func() {
		defer close(p.done)
		for {
			if _, err := syscall.Wait4(pid, nil, 0, nil); !errors.Is(err, syscall.EINTR) {
				return
			}
		}
	}()
	return p, nil
}

// calmInit only calls f here.
func calmInit(f func()) { f() }

func (*Launcher) useSpare(*initProcess) (*osProcess, *os.File) { return nil, nil }

func closesRanges() bool { return false }

func openProcess(int) (*osProcess, error) { return nil, errors.New("guests need Linux") }

func findEarlierGuest(*container) (*osProcess, error) { return nil, errors.New("guests need Linux") }

// findProcess returns a process that an earlier agent started, or nil if it has ended.
func findProcess(pid int, _ uint64, file string) (*osProcess, error) {
	status, err := os.Open(file)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil //nolint:nilnil // see above
	}
	if err != nil {
		return nil, err
	}
	if err := unix.Flock(int(status.Fd()), unix.LOCK_SH|unix.LOCK_NB); err == nil {
		return nil, status.Close()
	}
	p := &osProcess{pid: pid, done: make(chan struct{})}
	go func() {
		defer close(p.done)
		defer status.Close() //nolint:errcheck // only locked
		for errors.Is(unix.Flock(int(status.Fd()), unix.LOCK_SH), unix.EINTR) {
			continue
		}
	}()
	return p, nil
}

func (p *osProcess) number() int { return p.pid }

// startTime returns 0: this system doesn't say when a process started.
func startTime(pid int) (uint64, error) { return 0, syscall.Kill(pid, 0) }

// runs returns false: without pidfds and start times, it can't know.
func runs(int, uint64) bool { return false }

func (p *osProcess) signal(s syscall.Signal) error {
	select {
	case <-p.done:
		return nil
	default:
		return syscall.Kill(p.pid, s)
	}
}

func (p *osProcess) wait(ctx context.Context) error {
	select {
	case <-p.done:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (p *osProcess) ended() bool {
	select {
	case <-p.done:
		return true
	default:
		return false
	}
}

func (p *osProcess) close() {}

// findNamed finds nothing, because there is no portable way.
func findNamed(string) ([]*osProcess, error) { return nil, nil }

func (m *merged) cloneFlags(bool) uintptr { return 0 }

func (m *merged) ownFiles(string) []isolator.Mount { return nil }
