//go:build unix

//go:debug containermaxprocs=0
//go:debug updatemaxprocs=0

// Command mezzo-init is the first process of a container. It reads a plan from the agent, sets up the container, waits until
// the agent releases the command, and runs it. While the command runs, mezzo-init answers agents on the control socket and
// reaps orphaned processes. In the end it writes the exit status to the container's status file. If it has its own pid namespace, all
// processes of the container end with it.
//
// Only the agent starts it; package initproto describes how they communicate. Every container has its own mezzo-init, so it
// imports little: not fmt, nor the network, nor reflection.
package main

import (
	"errors"
	"io"
	"os"
	"runtime"
	"syscall"

	"github.com/mezzo-cluster/mezzo/internal/container/initproto"
)

// failedStatus is the exit status if the command can't be executed, as in Mesos.
const failedStatus = 1

// Each thread has its own rights, cgroups and namespaces, and the command inherits those of the one that starts it. Agents look for
// them in the first thread, and only a lock keeps main there.
func init() { runtime.LockOSThread() } //nolint:gochecknoinits // see above

func main() {
	if err := hide(); err != nil {
		complain("make undumpable: " + err.Error())
		os.Exit(failedStatus)
	}
	if len(os.Args) == 2 && os.Args[1] == initproto.HoldArg {
		holdPorts()
	}
	if len(os.Args) == 2 && os.Args[1] == initproto.SweepArg {
		sweepNamespace()
	}
	socket := os.NewFile(initproto.SocketFD, "start socket")
	status := os.NewFile(initproto.StatusFD, "status file")
	syscall.CloseOnExec(initproto.SocketFD)
	syscall.CloseOnExec(initproto.StatusFD)
	syscall.CloseOnExec(initproto.PortsFD)
	syscall.CloseOnExec(initproto.ControlFD)
	if len(os.Args) == 2 && os.Args[1] == initproto.GuestArg {
		beGuest(socket, status)
		os.Exit(failedStatus)
	}
	s, err := prepare(socket)
	if !released(socket, err) {
		os.Exit(failedStatus)
	}
	record(status, initproto.Released, 0)
	ended := s.run(socket, status)
	if s.plan.OwnProcesses() && os.Getpid() == 1 {
		_ = syscall.Kill(-1, syscall.SIGKILL) // all others in the pid namespace, so that they add nothing to the output
	}
	s.streams.finish()
	record(status, initproto.Exited, uint32(ended)) //nolint:gosec // a wait status has 16 bits
	// If the command was killed, its container may be ending, too. The container's end must not be reported while this process is still
	// inside, so in that case let the agent wait for our exit.
	if s.agent != nil && ended.Exited() {
		// Closing a pipe blocks while the container keeps it locked. This process must count as a session until the pipe is closed.
		s.streams.closeInput()
		_, _ = s.agent.Write([]byte{initproto.ReplyEnded}) // a millisecond sooner than the agent would notice our exit
	}
	runtime.KeepAlive(socket) // or the collector would close the descriptor, which s.agent also uses
	os.Exit(0)
}

// prepare reads the plan and sets up the container.
func prepare(socket *os.File) (s *server, err error) {
	plan, err := readPlan(socket)
	if err != nil {
		return nil, errors.New("read the plan: " + err.Error())
	}
	if isBusy(plan) {
		resetAllTimers() // while /proc is the machine's
	}
	surviveSignals(plan)
	if err := errors.Join(openCgroup(plan), openThreadCgroups(plan)); err != nil {
		return nil, err
	}
	if plan.Outside() {
		err = visit(plan)
	} else {
		err = setUp(plan)
	}
	if err != nil {
		return nil, err
	}
	s = &server{plan: plan, probes: newProber(plan), guests: newGuests()}
	s.streams, err = openStreams(plan)
	return s, err
}

// isBusy reports whether mezzo-init copies data with calls that may block.
func isBusy(plan *initproto.Plan) bool {
	return plan.Stdin || plan.Terminal
}

// beResponsive is for a busy mezzo-init. It costs memory, but a goroutine that waits in a system call otherwise stops the others
// until the runtime notices, which takes 10 to 20 ms. It starts threads, so call it when nobody is waiting. Call resetAllTimers
// first, or goroutines would wait for threads that pause briefly.
func beResponsive() {
	const waiting = 3 // for children, on the control socket, and on the start socket
	runtime.GOMAXPROCS(waiting + 1)
}

func readPlan(r io.Reader) (*initproto.Plan, error) {
	var header [initproto.HeaderLen]byte
	if _, err := io.ReadFull(r, header[:]); err != nil {
		return nil, err
	}
	n, err := initproto.ParseHeader(header[:])
	if err != nil {
		return nil, err
	}
	body := make([]byte, n)
	if _, err := io.ReadFull(r, body); err != nil {
		return nil, err
	}
	return initproto.ParsePlan(body)
}

// released tells the agent that everything is ready, or why it isn't, and waits. It reports whether the agent released the command;
// if the agent died, it didn't.
func released(socket *os.File, failure error) bool {
	if failure != nil {
		_, _ = socket.Write(append([]byte{initproto.ReplyError}, failure.Error()...))
		return false
	}
	if _, err := socket.Write([]byte{initproto.ReplyReady}); err != nil {
		return false
	}
	var b [1]byte
	n, _ := socket.Read(b[:])
	return n == 1 && b[0] == initproto.Go
}

// record appends a record to the status file. If that fails, the agent won't know the status, and the container's stderr says
// why.
func record(status *os.File, kind initproto.Kind, value uint32) {
	if _, err := status.Write(initproto.AppendRecord(nil, kind, value)); err != nil {
		complain("write the status: " + err.Error())
		logs.flush()
	}
}

// complain writes to the container's stderr.
func complain(text string) {
	_, _ = os.Stderr.WriteString("mezzo-init: " + text + "\n")
}
