//go:build unix

package launcher

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/initproto"
	"github.com/mezzo-cluster/mezzo/internal/spawn"
)

// controlled is a mezzo-init with a control socket. Signals go through the socket, except SIGKILL for mezzo-init itself.
type controlled struct {
	*osProcess
	launcher *initRuntime
	c        *container
	signals  signalQueue
}

// controlPatience is how long mezzo-init may take to answer. It answers at once unless the machine is overloaded or the container's
// processes are stopped.
const controlPatience = 10 * time.Second

// signal sends a signal in the background, after those before it.
func (p *controlled) signal(s syscall.Signal) error {
	if s == syscall.SIGKILL {
		return p.osProcess.signal(s)
	}
	return p.signals.add(p.launcher.Launcher, p.c, s, p.send)
}

// stop starts the grace period in the background, after the signals before it.
func (p *controlled) stop(s initproto.Stopping) error {
	return p.signals.add(p.launcher.Launcher, p.c, syscall.Signal(s.Signal), func(signal syscall.Signal) error {
		if p.launcher.requestStop(p.c, s) || s.Told {
			return nil
		}
		return p.send(signal)
	})
}

// requestStop reports whether a container's mezzo-init has started a grace period. An older one can only send signals.
func (l *Launcher) requestStop(c *container, s initproto.Stopping) bool {
	ctx, stop := context.WithTimeout(l.ctx, controlPatience)
	defer stop()
	return l.converseInTurn(ctx, c, func(conn *conversation) error {
		_, err := conn.ask(initproto.StopRequest(s))
		return err
	}) == nil
}

// requestKill has mezzo-init kill the other processes, write the rest of their output, and exit. If it can't be asked, requestKill calls
// otherwise. It returns at once.
func (p *controlled) requestKill(otherwise func()) {
	p.launcher.spawn(func() {
		if p.launcher.request(p.c, initproto.SignalRequest(uint32(syscall.SIGKILL))) != nil {
			otherwise()
		}
	})
}

// send asks mezzo-init to forward a signal.
func (p *controlled) send(s syscall.Signal) error {
	err := p.launcher.request(p.c, initproto.SignalRequest(uint32(s))) //nolint:gosec // signals are small
	if err != nil && p.ending() {
		return nil
	}
	return err
}

// ending reports whether mezzo-init ends within a second. Its socket is closed a little earlier.
func (p *controlled) ending() bool {
	for deadline := time.Now().Add(time.Second); time.Now().Before(deadline); time.Sleep(10 * time.Millisecond) {
		if p.ended() {
			return true
		}
	}
	return false
}

// request sends a request to a container's mezzo-init and waits until it has been carried out.
func (l *initRuntime) request(c *container, m initproto.Message) error {
	ctx, stop := context.WithTimeout(l.ctx, controlPatience)
	defer stop()
	_, err := l.exchange(ctx, c, m)
	return err
}

// exchange sends a request and waits for the reply until ctx ends. Any reply but Done is also an error.
func (l *initRuntime) exchange(ctx context.Context, c *container, m initproto.Message) (reply initproto.Message, err error) {
	err = l.converse(ctx, c, func(conn *conversation) (err error) {
		reply, err = conn.ask(m)
		return err
	})
	return reply, err
}

// listenControl makes the socket that mezzo-init accepts connections on. It makes the folder of the sockets again if somebody
// removed it.
func (l *initRuntime) listenControl(c *container) (socket *os.File, err error) {
	syscall.ForkLock.RLock()
	fd, err := syscall.Socket(syscall.AF_UNIX, syscall.SOCK_STREAM|spawn.CloseOnExec, 0)
	if err == nil {
		syscall.CloseOnExec(fd)
	}
	syscall.ForkLock.RUnlock()
	if err != nil {
		return nil, fmt.Errorf("make the control socket: %w", err)
	}
	socket = os.NewFile(uintptr(fd), "control socket")
	bind := func(path string) error { return syscall.Bind(fd, &syscall.SockaddrUnix{Name: path}) }
	err = l.withControl(c.id, bind)
	if errors.Is(err, os.ErrNotExist) {
		if err = os.MkdirAll(l.controlFolder(), 0o700); err == nil {
			err = l.withControl(c.id, bind)
		}
	}
	if err == nil {
		err = syscall.Listen(fd, maxWaiting)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("make the control socket: %w", err), socket.Close())
	}
	return socket, nil
}

// withControl calls f with a path that leads to a container's control socket, and is short if the system permits that.
func (l *Launcher) withControl(id string, f func(path string) error) error {
	const longest = 100
	if path := filepath.Join(l.controlFolder(), controlName(id)); len(path) <= longest {
		return f(path)
	}
	folder, err := os.Open(l.controlFolder())
	if err != nil {
		return err
	}
	defer folder.Close() //nolint:errcheck // nothing is written through it
	return f(filepath.Join(shortPath(folder), controlName(id)))
}

func (l *Launcher) removeControl(id string) error {
	err := os.Remove(filepath.Join(l.controlFolder(), controlName(id)))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("remove the control socket: %w", err)
	}
	return nil
}

// probeCommand has mezzo-init run a command, and returns its wait status.
func (l *Launcher) probeCommand(ctx context.Context, c *container, p containerizer.Probe) (int, error) {
	if c.recorded().Guest {
		return l.own.probeGuest(ctx, c, p)
	}
	request := initproto.ProbeRequest
	if p.Quiet {
		request = initproto.QuietProbeRequest
	}
	reply, err := l.own.exchange(ctx, c, request(uint32(p.Index)))                       //nolint:gosec // it's small
	if err != nil && reply.Kind != initproto.Failed && !errors.Is(err, syscall.EAGAIN) { // EAGAIN: the container hangs
		return 0, fmt.Errorf("%w: %w", errNoProbe, err)
	}
	return int(reply.Number()), err
}
