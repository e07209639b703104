//go:build unix

package launcher

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/initproto"
	"github.com/mezzo-cluster/mezzo/internal/spawn"
)

// initName is the first of mezzo-init's arguments.
const initName = "mezzo-init"

// initEnv is mezzo-init's own environment. The command doesn't inherit it. The collector is off because mezzo-init makes
// hardly any garbage.
var initEnv = []string{"GOMAXPROCS=1", "GOGC=off"}

// initProcess describes a mezzo-init to start.
type initProcess struct {
	name    string      // its argument, by which findNamed finds it
	files   [7]*os.File // forkInit sets the start socket
	flags   uintptr     // of new namespaces
	cgroup  string
	message []byte // its plan, unless the caller sends that later
	// joinFiles are the files that it writes to join its cgroups.
	joinFiles []string
}

// heldInit is a mezzo-init that has its plan and waits for initproto.Go.
type heldInit struct {
	runtime *initRuntime
	c       *container
	socket  *os.File
	// waitsToExit is set if mezzo-init has its own pid namespace. release then gives the socket to the container; see takeExitTurn.
	waitsToExit bool
	givenAway   bool // the container has the socket now
}

// spawnInit takes a spare mezzo-init or starts a new one, and sends it its plan. It returns the process and our end of the start socket.
func (l *Launcher) spawnInit(i *initProcess) (p *osProcess, socket *os.File, err error) {
	null, err := reopenNull(l.null)
	if err != nil {
		return nil, nil, err
	}
	defer null.Close() //nolint:errcheck // mezzo-init has its copy
	for n, f := range i.files {
		if f == l.null {
			i.files[n] = null
		}
	}
	if p, socket = l.useSpare(i); p == nil {
		if p, socket, err = l.forkInit(i); err != nil {
			return nil, nil, err
		}
	}
	if len(i.message) > maxUnchargedPlan {
		chargeMemory(p.pid, i.joinFiles)
	}
	_, _ = socket.Write(i.message) // if this fails, mezzo-init has ended, and ready returns the reason
	return p, socket, nil
}

// maxUnchargedPlan is the largest plan that mezzo-init may read before it's in its memory cgroup. It keeps about twice that much for as long
// as it runs, and isolator-cgroups expects at most 2 MB in all.
const maxUnchargedPlan = 256 << 10

// chargeMemory moves a mezzo-init into its memory cgroup. That takes milliseconds, so a mezzo-init with a small plan joins the cgroup
// itself, after it has read the plan. With version 2, only nested containers that share their parent's cgroup have one to join.
func chargeMemory(pid int, joinFiles []string) {
	for _, file := range joinFiles {
		folder, name := filepath.Split(file)
		if _, err := os.Stat(folder + "memory.limit_in_bytes"); err == nil || name == "cgroup.procs" {
			_ = os.WriteFile(file, []byte(strconv.Itoa(pid)), 0) // if this fails, mezzo-init can't join either, and says why
		}
	}
}

// forksAtOnce is how many mezzo-inits are started in the agent's own cgroups at a time. While a task holds the kernel's lock for mounts, each one
// blocks a thread. Starts in a tenant's cgroup don't count, because that tenant could keep everybody's places.
const forksAtOnce = 64

// forkInit starts a mezzo-init.
func (l *Launcher) forkInit(i *initProcess) (*osProcess, *os.File, error) {
	if i.cgroup == "" {
		done, err := l.forking.Take(l.ctx, "", forksAtOnce)
		if err != nil {
			return nil, nil, err
		}
		defer done()
	}
	ours, theirs, err := socketPair()
	if err != nil {
		return nil, nil, err
	}
	i.files[initproto.SocketFD] = theirs
	files := make([]uintptr, len(i.files))
	for n, f := range i.files {
		files[n] = f.Fd()
	}
	var p *osProcess
	calmInit(func() {
		p, err = forkProcess(l.config.InitPath, []string{initName, i.name}, initEnv, files, i.flags, i.cgroup)
	})
	_ = theirs.Close()
	if err != nil {
		return nil, nil, errors.Join(err, ours.Close())
	}
	return p, ours, nil
}

// socketPair returns two connected sockets. Reading from ours doesn't block a thread.
func socketPair() (ours, theirs *os.File, err error) {
	syscall.ForkLock.RLock()
	pair, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM|spawn.CloseOnExec, 0)
	if err == nil {
		syscall.CloseOnExec(pair[0])
		syscall.CloseOnExec(pair[1])
	}
	syscall.ForkLock.RUnlock()
	if err != nil {
		return nil, nil, fmt.Errorf("make a socket: %w", err)
	}
	if err := syscall.SetNonblock(pair[0], true); err != nil {
		return nil, nil, errors.Join(err, syscall.Close(pair[0]), syscall.Close(pair[1]))
	}
	return os.NewFile(uintptr(pair[0]), "start socket"), os.NewFile(uintptr(pair[1]), "start socket"), nil
}

// ready returns when mezzo-init has set everything up, or the reason why it couldn't.
func (h *heldInit) ready(ctx context.Context) error {
	stop := context.AfterFunc(ctx, func() { _ = h.socket.SetReadDeadline(time.Unix(1, 0)) })
	defer stop()
	var b [1]byte
	_, err := io.ReadFull(h.socket, b[:])
	switch {
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case err == nil && b[0] == initproto.ReplyReady:
		return nil
	case err == nil && b[0] == initproto.ReplyError:
		const longest = 64 << 10
		text, _ := io.ReadAll(io.LimitReader(h.socket, longest))
		return fmt.Errorf("set up the container: %s", text)
	default:
		return errors.New("set up the container: mezzo-init ended before it was ready")
	}
}

// release lets mezzo-init start the command, and waits until it has. Once Go is written there is no error any more: even
// if no reply comes, the command may be running.
func (h *heldInit) release(ctx context.Context) error {
	if err := h.letGo(); err != nil {
		return err
	}
	h.awaitSpawn(ctx)
	if h.waitsToExit {
		h.c.mu.Lock()
		defer h.c.mu.Unlock()
		h.c.startSocket, h.givenAway = h.socket, true
	}
	return nil
}

func (h *heldInit) letGo() error {
	if _, err := h.socket.Write([]byte{initproto.Go}); err != nil {
		return fmt.Errorf("release the command: %w", err)
	}
	return nil
}

func (h *heldInit) awaitSpawn(ctx context.Context) {
	defer context.AfterFunc(ctx, func() { _ = h.socket.SetReadDeadline(time.Unix(1, 0)) })()
	var b [1]byte
	_, _ = h.socket.Read(b[:]) // ReplySpawned; if mezzo-init was killed, whoever waits for its end notices
}

// close closes the start socket, unless the container has it now. If mezzo-init wasn't released, it ends.
func (h *heldInit) close() {
	if !h.givenAway {
		_ = h.socket.Close()
	}
}

// killAll kills the processes of a container. In a pid namespace, killing mezzo-init ends them all, but loses the output that it hasn't
// copied yet, so mezzo-init is asked first. Without one (plain), processes that left the command's process group would survive that, so
// killAll kills only the command, and mezzo-init then kills the rest.
func killAll(p process, statusFile string, plain bool) error {
	if v, ok := p.(*visitor); ok {
		v.dismiss()
		return nil
	}
	s, _ := readStatus(statusFile)
	own, controls := p.(*controlled)
	force := func() { _ = p.signal(syscall.SIGKILL) }
	if plain && s.Pid > 0 && !s.Exited {
		if !s.Reaped { // otherwise, the ID may be another process's
			killGroup(s.Pid)
		}
		if controls {
			own.requestKill(func() {}) // it may be waiting for the end of a grace period
		}
		time.AfterFunc(initPatience, force)
		return nil
	}
	if first, ok := p.(interface{ ensureEnd() }); ok {
		first.ensureEnd()
	}
	if controls && s.Released && !s.Exited {
		own.requestKill(force)
		time.AfterFunc(flushPatience, force)
		return nil
	}
	return p.signal(syscall.SIGKILL)
}

// flushPatience is how long mezzo-init may take to kill a container with a pid namespace, and to write the rest of its output.
const flushPatience = time.Second

// initPatience is how long mezzo-init may take to end after it or its command was killed.
const initPatience = 3 * time.Second

// killGroup kills a command's process group.
func killGroup(pid int) { _ = syscall.Kill(-pid, syscall.SIGKILL) }
