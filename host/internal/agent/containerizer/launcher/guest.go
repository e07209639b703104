//go:build unix

package launcher

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/initproto"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// guestProcess is the command of a nested container without a mezzo-init of its own; see initproto.Host.
type guestProcess struct {
	launcher *Launcher
	c        *container
	command  *osProcess // nil if it ended before this agent started
	signals  signalQueue
}

// signal sends a signal to the command's process group. After SIGKILL, the host kills the other processes.
func (p *guestProcess) signal(s syscall.Signal) error {
	if p.ended() {
		return nil
	}
	if s == syscall.SIGKILL {
		return p.command.signal(s)
	}
	return p.signals.add(p.launcher, p.c, s, p.send)
}

// stop has the host start the grace period, after the signals before it.
func (p *guestProcess) stop(s initproto.Stopping) error {
	s.Guest = p.c.id
	return p.signals.add(p.launcher, p.c, syscall.Signal(s.Signal), func(signal syscall.Signal) error {
		if p.launcher.requestStop(p.c.root(), s) || s.Told {
			p.pause()
			return nil
		}
		return p.send(signal)
	})
}

// send sends a signal.
func (p *guestProcess) send(s syscall.Signal) error {
	if p.ended() {
		return nil
	}
	if err := syscall.Kill(-p.command.pid, s); err != nil && !errors.Is(err, syscall.ESRCH) {
		return err
	}
	p.pause()
	return nil
}

// pause gives the command a moment to end after a signal. Most do, and their exits would otherwise all compete with other tasks at once.
func (p *guestProcess) pause() {
	for begun := time.Now(); !p.ended() && time.Since(begun) < signalTurn/4; {
		time.Sleep(signalTurn / 20)
	}
}

// createGuest has the root container's mezzo-init start a process, which sets everything up and waits.
func (l *initRuntime) createGuest(ctx context.Context, c *container, plan *merged, start *initproto.Plan, status *os.File) (held, error) {
	ours, theirs, err := socketPair()
	if err != nil {
		return nil, err
	}
	defer context.AfterFunc(ctx, func() { _ = ours.SetDeadline(time.Unix(1, 0)) })()
	request := initproto.Guest{ID: c.id, Program: l.config.InitPath, Flags: uint64(plan.cloneFlags(true)), Rotation: start.Rotation}
	rest := start.Note
	start.Note, start.Probes = "", nil
	message := initproto.AppendPlan(nil, start)
	if c.root().forksGuests() && isSimple(start, plan) && len(message) <= maxForked {
		request.Program, rest, message = "", string(message)+rest, nil
		// Processes that share memory also share their oom_score_adj, and the kernel kills them together.
		if c.spec.ShareCgroups && c.parent == c.root() && staysUndumpable() {
			request.Flags |= shareMemory
		}
	}
	err = l.askHost(ctx, c, request, rest, []*os.File{plan.stdout, plan.stderr, theirs, status}, plan.unified)
	_ = theirs.Close()
	var p *osProcess
	if err == nil {
		p, err = findGuest(ours)
	}
	h := &heldInit{runtime: l, c: c, socket: ours}
	if errors.Is(err, os.ErrProcessDone) {
		err = cmp.Or(h.ready(ctx), err) // it may have said why
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("start a process in container %q: %w", c.root().id, err), ours.Close())
	}
	host := c.root().recorded()
	c.mu.Lock()
	c.record.HostPid, c.record.HostStart = host.Pid, host.Start
	c.mu.Unlock()
	c.adopt(&guestProcess{launcher: l.Launcher, c: c, command: p}, p.pid, p.start)
	if message != nil {
		_, _ = ours.Write(message) // if this fails, ready returns the reason
	}
	return heldGuest{h}, nil
}

// heldGuest is a guest that waits for initproto.Go.
type heldGuest struct{ *heldInit }

// release doesn't wait for the guest, because it's already the command's process and may get little CPU time. Instead, it records the
// release itself: the next agent must know about it even if the guest hasn't recorded it yet.
func (h heldGuest) release(ctx context.Context) error {
	if err := h.letGo(); err != nil {
		return err
	}
	if appendStatus(h.c.file, initproto.AppendRecord(nil, initproto.Released, 0)) != nil {
		h.awaitSpawn(ctx)
	}
	return nil
}

// maxForked is the size of the largest plan that a host reads. It takes the memory of the root container, which may have little.
const maxForked = 64 << 10

// isSimple reports whether a host can set a guest up. It can't mount /proc for another pid namespace. Volumes and hooks could keep it
// waiting, and nobody could kill the waiting thread without ending the host's other guests.
func isSimple(p *initproto.Plan, m *merged) bool {
	return m.sharedPID && p.Root == nil && len(p.Volumes) == 0 && len(p.Prestart) == 0 && !m.hasNamespace(isolator.CgroupNamespace)
}

// staysUndumpable reports whether the kernel keeps users from tracing a process that has just switched to them. Otherwise, a task could write to the
// memory that a guest shares with its host, which runs as root.
func staysUndumpable() bool {
	setting, err := os.ReadFile("/proc/sys/fs/suid_dumpable")
	return err == nil && string(setting) != "1\n"
}

// forksGuests reports whether the container's mezzo-init can be asked to set guests up. One that an earlier agent has started may be of
// another release.
func (c *container) forksGuests() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	p, ok := c.process.(*controlled)
	return ok && p.child && closesRanges()
}

// askHost sends the request to start a guest with these descriptors, and then the rest.
func (l *initRuntime) askHost(ctx context.Context, c *container, guest initproto.Guest, rest string, files []*os.File, cgroup string) error {
	for _, path := range []string{"/proc/self/ns/mnt", c.spec.Sandbox, cgroup} {
		if path == "" {
			break
		}
		f, err := openUnpolled(path, os.O_RDONLY, 0)
		if err != nil {
			return err
		}
		defer f.Close() //nolint:errcheck // only read
		files = append(files, f)
	}
	fds := make([]int, len(files))
	for i, f := range files {
		fds[i] = int(f.Fd())
	}
	request := initproto.HostRequest(guest)
	return l.converseInTurn(ctx, c.root(), func(conn *conversation) error {
		if _, _, err := conn.WriteMsgUnix(initproto.AppendMessage(nil, request), syscall.UnixRights(fds...), nil); err != nil {
			return err
		}
		_, err := io.WriteString(conn, rest)
		if err = errors.Join(err, conn.CloseWrite()); err == nil {
			_, err = readReply(conn)
		}
		return err
	})
}

// findGuest returns the process at the other end of a start socket.
func findGuest(socket *os.File) (*osProcess, error) {
	hello, err := readReply(socket)
	if err != nil {
		return nil, err
	}
	pid, err := strconv.Atoi(strings.TrimRight(string(hello.Body), "\x00"))
	if err != nil {
		return nil, fmt.Errorf("read its process ID: %w", err)
	}
	return openProcess(pid)
}

// wait returns when the command has ended and the host has recorded that, or takes too long.
func (p *guestProcess) wait(ctx context.Context) error {
	if p.command != nil {
		if err := p.command.wait(ctx); err != nil {
			return err
		}
	}
	done := p.launcher.takeEndTurn(p.c) // polling for thousands of guests at once would keep the agent busy
	defer done()
	pause := backoff.Backoff{First: 200 * time.Microsecond, Last: lastBackoff}
	for begun, inGrace := time.Now(), false; p.unrecorded() && time.Since(begun) < killPatience; {
		if s, _ := readStatus(p.c.file); s.Reaped && !inGrace {
			done()
			p.awaitGrace()
			begun, inGrace = time.Now(), true
		}
		if err := pause.Wait(ctx); err != nil {
			return err
		}
	}
	return nil
}

// awaitGrace waits while the processes that the command has left use their grace period. If the guest is killed, it has the host end that.
func (p *guestProcess) awaitGrace() {
	for pause := (backoff.Backoff{First: time.Millisecond, Last: lastBackoff / 4}); p.unrecorded(); {
		if pause.Wait(p.c.ctx) == nil {
			continue
		}
		if p.c.wasDestroyed() {
			_ = p.launcher.converseInTurn(p.launcher.ctx, p.c.root(), func(conn *conversation) error { // fails if the host has ended
				_, err := conn.Write(initproto.AppendMessage(nil, initproto.SweepRequest(p.c.id)))
				return err
			})
		}
		return
	}
}

// unrecorded reports whether the host has yet to kill what the command leaves behind, and to record its end.
func (p *guestProcess) unrecorded() bool {
	s, _ := readStatus(p.c.file)
	return s.Released && !s.Exited && !s.Newer && runs(p.c.record.HostPid, p.c.record.HostStart)
}

func (p *guestProcess) number() int { return p.c.record.Pid }

func (p *guestProcess) ended() bool { return p.command == nil || p.command.ended() }

func (p *guestProcess) close() {
	if p.command != nil {
		p.command.close()
	}
}
