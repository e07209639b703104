package main

import (
	"errors"
	"io"
	"os"
	"strconv"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/container/initproto"
	"github.com/mezzo-cluster/mezzo/internal/sys/kernel"
)

// guests are the nested containers whose commands are children of this process; see initproto.Host.
type guests struct {
	arrived chan struct{} // has an element if there may be a new child to wait for

	mu     sync.Mutex
	all    map[int]*guest    // by process id
	ending map[string]*guest // by id; their commands have ended, but their grace periods may go on
}

type guest struct {
	id, note string
	status   *os.File
	sandbox  int
	mounts   int // its mount namespace if it has no pid namespace, or -1
	streams  streams
	grace    grace
	script   *script // its process may still be running it
}

func newGuests() *guests {
	return &guests{arrived: make(chan struct{}, 1), all: map[int]*guest{}, ending: map[string]*guest{}}
}

// host starts a guest.
func (all *guests) host(conn *connection, body []byte) error {
	request, err := initproto.ParseGuest(body)
	if err != nil {
		return err
	}
	var plan *initproto.Plan
	if request.Program == "" {
		if plan, err = readPlan(conn); err != nil {
			return errors.New("read the plan: " + err.Error())
		}
	}
	note, err := io.ReadAll(io.LimitReader(conn, initproto.MaxPlan))
	if err != nil {
		return err
	}
	files := conn.received
	if len(files) < initproto.GuestCgroup {
		return errors.New("descriptors are missing")
	}
	g := &guest{id: request.ID, note: string(note), sandbox: files[initproto.GuestSandbox], mounts: -1}
	err = g.streams.divert(request.Rotation, g.sandbox, [2]int{files[initproto.GuestStdout], files[initproto.GuestStderr]}, anonymousPipe)
	if err == nil {
		err = all.start(g, request, plan, files)
	}
	if err != nil {
		g.streams.release()
		return err
	}
	files[initproto.GuestStatus], files[initproto.GuestSandbox] = -1, -1 // the guest keeps them
	return nil
}

// start starts a guest's process, and keeps track of it. plan is nil if the agent's mezzo-init is to read it.
func (all *guests) start(g *guest, request initproto.Guest, plan *initproto.Plan, files []int) error {
	all.mu.Lock() // it may end at once
	defer all.mu.Unlock()
	var pid int
	var err error
	if plan != nil {
		pid, err = g.fork(plan, request.Flags, files)
	} else {
		pid, err = execGuest(request, files)
	}
	if err != nil {
		return err
	}
	if request.Flags&unix.CLONE_NEWPID == 0 {
		g.mounts, _ = unix.Open(mountsOf(strconv.Itoa(pid)), unix.O_RDONLY|unix.O_CLOEXEC, 0) // fails if it has been killed
	}
	g.status = os.NewFile(uintptr(files[initproto.GuestStatus]), "status file")
	all.all[pid] = g
	select {
	case all.arrived <- struct{}{}:
	default:
	}
	return nil
}

// execGuest starts the agent's mezzo-init, which calls beGuest.
func execGuest(request initproto.Guest, files []int) (pid int, err error) {
	attributes := &syscall.ProcAttr{Env: os.Environ(), Files: []uintptr{0}, Sys: &syscall.SysProcAttr{Setsid: true, Cloneflags: uintptr(request.Flags)}}
	for _, fd := range files[:initproto.GuestMounts] {
		attributes.Files = append(attributes.Files, uintptr(fd))
	}
	if len(files) > initproto.GuestCgroup {
		attributes.Sys.UseCgroupFD, attributes.Sys.CgroupFD = true, files[initproto.GuestCgroup]
	}
	err = kernel.OnOwnThread(func() (err error) {
		_ = unix.Prctl(unix.PR_SET_TIMERSLACK, uintptr(10*time.Millisecond), 0, 0, 0) // as the agent does; see resetTimers
		if err = enterNamespace(files[initproto.GuestMounts], unix.CLONE_NEWNS); err == nil {
			pid, err = syscall.ForkExec(request.Program, []string{"mezzo-init", initproto.GuestArg}, attributes)
		}
		return err
	})
	return pid, err
}

func (all *guests) note(id string) (string, error) {
	all.mu.Lock()
	defer all.mu.Unlock()
	for _, g := range all.all {
		if g.id == id {
			return g.note, nil
		}
	}
	return "", errors.New("the container has ended")
}

// reap waits for the children of a mezzo-init without a command. It doesn't return.
func (all *guests) reap() {
	var status syscall.WaitStatus // see reapAll
	for {
		if pid, err := awaitChild(&status); errors.Is(err, syscall.ECHILD) {
			<-all.arrived
		} else if err == nil && (status.Exited() || status.Signaled()) {
			all.ended(pid, status)
		}
	}
}

// ended records how a child has ended, if it's a guest's command.
func (all *guests) ended(pid int, status syscall.WaitStatus) {
	all.mu.Lock()
	defer all.mu.Unlock()
	g := all.all[pid]
	if g == nil {
		return
	}
	delete(all.all, pid)
	wait := g.grace.commandEnded(all.remaining(g))
	if wait == nil || g.mounts < 0 || status.Signal() == syscall.SIGKILL { // that's how the agent ends a grace period
		wait = func() {}
		_ = syscall.Kill(-pid, syscall.SIGKILL)
	}
	all.ending[g.id] = g
	go func() {
		wait()
		all.mu.Lock()
		delete(all.ending, g.id)
		all.mu.Unlock()
		for pause := time.Millisecond; g.killLeftovers() && pause < 5*time.Second; pause += pause / 2 {
			time.Sleep(pause)
		}
		closeAll(g.mounts)
		g.streams.release()
		closeAll(g.sandbox)
		record(g.status, initproto.Exited, uint32(status))
		_ = g.status.Close()
	}()
}

// killLeftovers kills the processes that a guest has left behind, and reports whether there were any. Thousands of zombies make the
// search slow, so it counts toward the container's CPU time.
func (g *guest) killLeftovers() (found bool) {
	if g.mounts >= 0 {
		runCharged(func() { found = killMembers(g.mounts) })
	}
	return found
}

func mountsOf(process string) string { return "/proc/" + process + "/ns/mnt" }

// killMembers kills the processes in a mount namespace, and reports whether there were any.
func killMembers(mounts int) (found bool) { return signalMembers(mounts, syscall.SIGKILL) }

// signalMembers sends a signal to the processes in a mount namespace, and reports whether there were any.
func signalMembers(mounts int, signal syscall.Signal) (found bool) {
	var wanted unix.Stat_t
	if unix.Fstat(mounts, &wanted) != nil {
		return false
	}
	processes, _ := os.ReadDir("/proc")
	for _, p := range processes {
		if name := p.Name(); name[0] <= '9' && mountsInode(name) == wanted.Ino {
			if pid, _ := strconv.Atoi(name); pid > 0 {
				_ = syscall.Kill(pid, signal)
			}
			found = true
		}
	}
	return found
}

// mountsInode identifies the mount namespace of a process, or returns 0. If its first thread has ended, it looks at the other threads.
func mountsInode(process string) uint64 {
	var s unix.Stat_t
	if !errors.Is(unix.Stat(mountsOf(process), &s), unix.ENOENT) {
		return s.Ino
	}
	threads, _ := os.ReadDir("/proc/" + process + "/task")
	for _, t := range threads {
		if unix.Stat(mountsOf(process+"/task/"+t.Name()), &s) == nil {
			break
		}
	}
	return s.Ino
}

// beGuest sets up a container and becomes its command. It returns only if that fails.
func beGuest(socket, status *os.File) {
	self, _ := os.Readlink("/proc/self") // that's still the agent's /proc
	_, _ = socket.Write(initproto.AppendMessage(nil, initproto.GuestHello(self)))
	plan, err := readPlan(socket)
	if err == nil {
		err = setUp(plan)
	}
	if !released(socket, err) {
		return
	}
	record(status, initproto.Released, 0)
	if err = errors.Join(status.Close(), forbidCalls(plan)); err == nil {
		err = become(plan)
	}
	complain(err.Error())
	_ = socket.Close()
}
