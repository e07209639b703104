//go:build linux

package linux

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/container/initclient"
	"github.com/mezzo-cluster/mezzo/internal/container/initproto"
	"github.com/mezzo-cluster/mezzo/internal/sys/proc"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// A guest is a nested container without its own mezzo-init. The root container's mezzo-init, called the host, starts
// each guest; see initproto.Host. Only the host's children can run in the root container's PID namespace and still have
// their exit status recorded. Guests also avoid the cost of starting a Go program for each task in a group.

type guest struct {
	system  *system
	c       *initclient.Container
	command *proc.Process // nil if it ended before this runtime started
}

// StartGuest asks the host to start a guest's process. That process sets up the container, and then waits.
func (s *system) StartGuest(ctx context.Context, l *initclient.Launch) (initclient.Process, *os.File, error) {
	ours, theirs, err := proc.SocketPair()
	if err != nil {
		return nil, nil, err
	}
	defer context.AfterFunc(ctx, func() { _ = ours.SetDeadline(time.Unix(1, 0)) })()
	root, request := l.Root(), initproto.Guest{ID: l.ID, Program: s.runtime.InitPath, Flags: uint64(l.Flags), Rotation: l.Plan.Rotation}
	rest := l.Plan.Note
	l.Plan.Note = ""
	message := initproto.AppendPlan(nil, l.Plan)
	// The host (the root container's mezzo-init) may be from another release, and not understand the launch plan.
	// So it parses the plan itself only if this runtime started it.
	if root.Own() && closesRanges() && isSimple(l) && len(message) <= maxForked {
		request.Program, rest, message = "", string(message)+rest, nil
		// Processes that share memory also share their oom_score_adj, and the kernel kills them together. So only let a
		// guest share its host's memory if it also shares the cgroups.
		if l.Request.Spec.ShareCgroups && l.Parent == root && staysUndumpable() {
			request.Flags |= unix.CLONE_VM
		}
	}
	err = askHost(ctx, l, request, rest, []*os.File{l.Stdout, l.Stderr, theirs, l.StatusFile})
	_ = theirs.Close()
	var p *proc.Process
	if err == nil {
		p, err = findGuest(ours)
	}
	if errors.Is(err, os.ErrProcessDone) {
		err = cmp.Or(initclient.AwaitReady(ours), err) // the guest may have reported why it ended
	}
	if err != nil {
		return nil, nil, errors.Join(fmt.Errorf("start a process in container %q: %w", root.ID, err), ours.Close())
	}
	l.Pid, l.Start, l.HostPid, l.HostStart = p.PID, p.Start, root.Pid, root.Start
	if message != nil {
		_, _ = ours.Write(message) // on error, AwaitReady reports the reason later
	}
	return &guest{system: s, c: l.Container, command: p}, ours, nil
}

// maxForked is the largest launch plan that the root container's mezzo-init parses itself, since that container may have little memory.
const maxForked = 64 << 10

// closesRanges reports whether the kernel has close_range, which came with Linux 5.9.
var closesRanges = sync.OnceValue(func() bool { return unix.CloseRange(math.MaxInt32, math.MaxInt32, 0) == nil })

// isSimple reports whether the host can set up a guest by itself. The guest must share the host's PID namespace,
// because the host can't mount /proc for another namespace. The guest also can't have volumes or hooks, because setting
// those up could block one of the host's threads. Killing that thread would end the host's other guests.
func isSimple(l *initclient.Launch) bool {
	p := l.Plan
	return l.Heritage.Hosts && p.Root == nil && len(p.Volumes) == 0 && len(p.Prestart) == 0 && !hasNamespace(l, isolator.CgroupNamespace)
}

// staysUndumpable reports whether a process stays safe from tracing after it switches to another user. If it doesn't, a guest
// must not share memory with its host. The host runs as root, and a task could write to that memory by tracing the guest.
func staysUndumpable() bool {
	setting, err := os.ReadFile("/proc/sys/fs/suid_dumpable")
	return err == nil && string(setting) != "1\n"
}

// askHost asks the host to start a guest. It attaches the files to the request, and then sends the string "rest" on the same connection.
func askHost(ctx context.Context, l *initclient.Launch, guest initproto.Guest, rest string, files []*os.File) error {
	for _, path := range []string{"/proc/self/ns/mnt", l.Heritage.Sandbox, l.Cgroup} {
		if path == "" {
			break
		}
		f, err := proc.OpenUnpolled(path, os.O_RDONLY, 0)
		if err != nil {
			return err
		}
		defer f.Close() //nolint:errcheck // the file is only read, so a Close error is harmless
		files = append(files, f)
	}
	fds := make([]int, len(files))
	for i, f := range files {
		fds[i] = int(f.Fd())
	}
	request := initproto.HostRequest(guest)
	return l.Root().Converse(ctx, func(conn *initclient.Conversation) error {
		if _, _, err := conn.WriteMsgUnix(initproto.AppendMessage(nil, request), syscall.UnixRights(fds...), nil); err != nil {
			return err
		}
		_, err := io.WriteString(conn, rest)
		if err = errors.Join(err, conn.CloseWrite()); err == nil {
			_, err = initclient.ReadReply(conn)
		}
		return err
	})
}

// findGuest reads a new guest's PID from its socket, and returns the process.
func findGuest(socket *os.File) (*proc.Process, error) {
	hello, err := initclient.ReadReply(socket)
	if err != nil {
		return nil, err
	}
	pid, err := strconv.Atoi(strings.TrimRight(string(hello.Body), "\x00"))
	if err != nil {
		return nil, fmt.Errorf("read its process ID: %w", err)
	}
	return proc.Open(pid)
}

// FindGuest returns a guest that an earlier runtime started. It returns nil if the host has already recorded the guest's exit.
func (s *system) FindGuest(c *initclient.Container) (initclient.Process, error) {
	p, err := findCommand(c)
	if g := (&guest{system: s, c: c, command: p}); err == nil && (p != nil || g.unrecorded()) {
		return g, nil
	}
	return nil, err
}

// findCommand returns a guest's command, or nil if it has ended.
func findCommand(c *initclient.Container) (*proc.Process, error) {
	if c.HostPid == 0 { // older releases didn't record the host's PID
		return proc.Find(c.Pid, c.Start, "")
	}
	host, err := proc.Find(c.HostPid, c.HostStart, "")
	if host == nil {
		return nil, err
	}
	defer host.Close()
	p, err := host.FindChild(c.Pid)
	if s, _ := initclient.ReadStatus(c.Status); p != nil && s.Exited { // the pid has been reused
		p.Close()
		return nil, nil //nolint:nilnil // nil means that the command has ended
	}
	return p, err
}

// Signal sends a signal to the command's process group.
func (g *guest) Signal(_ context.Context, s syscall.Signal) error {
	if g.Ended() {
		return nil
	}
	if err := syscall.Kill(-g.command.PID, s); err != nil && !errors.Is(err, syscall.ESRCH) {
		return err
	}
	return nil
}

// Stop asks the host to start the grace period. If the host is too old to support that, Stop sends the signal itself.
func (g *guest) Stop(ctx context.Context, s initproto.Stopping) error {
	if s.Guest = g.c.ID; g.c.Root().Ask(ctx, initproto.StopRequest(s)) == nil || s.Told {
		return nil
	}
	return g.Signal(ctx, syscall.Signal(s.Signal))
}

// Kill kills the command. The host then kills the other processes.
func (g *guest) Kill() {
	if !g.Ended() {
		_ = g.command.Signal(syscall.SIGKILL) // an error means that it has ended
		g.system.Sweep(g.c, g.command)
	}
}

// Wait returns once the command has ended and the host has recorded the exit. It stops waiting for a host that takes too long.
func (g *guest) Wait(ctx context.Context) error {
	if g.command != nil {
		if err := g.command.Wait(ctx); err != nil {
			return err
		}
	}
	pause := backoff.Backoff{First: 200 * time.Microsecond, Last: time.Second / 4}
	for begun, killed := time.Now(), false; g.unrecorded() && time.Since(begun) < initclient.KillPatience; {
		// Once the command is reaped, its remaining processes get a grace period. Wait for it to end, unless the container is killed.
		if s, _ := initclient.ReadStatus(g.c.Status); s.Reaped && !killed {
			select {
			case <-g.c.Killed:
				_ = g.c.Root().Ask(ctx, initproto.SweepRequest(g.c.ID)) // fails if the host has ended
				killed = true
				pause.Reset()
			default:
			}
			begun = time.Now()
		}
		if err := pause.Wait(ctx); err != nil {
			return err
		}
	}
	return nil
}

// unrecorded reports whether the host still has to kill the command's leftover processes and record the command's exit.
func (g *guest) unrecorded() bool {
	s, _ := initclient.ReadStatus(g.c.Status)
	return s.Released && !s.Exited && !s.Newer && proc.Runs(g.c.HostPid, g.c.HostStart)
}

// Ended reports whether the command has ended.
func (g *guest) Ended() bool { return g.command == nil || g.command.Ended() }

// Close frees the command's pidfd.
func (g *guest) Close() {
	if g.command != nil {
		g.command.Close()
	}
}
