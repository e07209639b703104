//go:build unix

package main

import (
	"errors"
	"os"
	"runtime"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/container/initproto"
)

// prober runs the commands of checks. Only the thread that set up the container is in its cgroups and namespaces, so
// that thread does all the work, and others wait for events.
type prober struct {
	plan    *initproto.Plan
	work    chan func()
	waiting map[int]*probe // by process id
}

// probe is one run of a check's command.
type probe struct {
	conn   *os.File // to the agent
	quiet  bool
	keep   bool  // the agent wants the end of the output
	output *tail // nil unless it does
}

// newProber returns nil if the plan has no probes.
func newProber(plan *initproto.Plan) *prober {
	if len(plan.Probes) == 0 {
		return nil
	}
	return &prober{plan: plan, work: make(chan func()), waiting: map[int]*probe{}}
}

// serve runs probes until await has returned the container's wait status. await reports all other children to a function, and serve passes
// them on to other.
func (p *prober) serve(await func(reporter) syscall.WaitStatus, other reporter) syscall.WaitStatus {
	ended := make(chan syscall.WaitStatus)
	go func() {
		ended <- await(func(pid int, status syscall.WaitStatus) {
			other(pid, status)
			p.work <- func() { p.finish(pid, status) }
		})
	}()
	// The collector is off, and a container may run for years.
	const collectEvery = 8
	for n := 1; ; n++ {
		select {
		case status := <-ended:
			return status
		case do := <-p.work:
			do()
		}
		if n%collectEvery == 0 {
			runtime.GC()
		}
	}
}

// request starts a probe. Unless that fails, the reply is sent later, on a copy of the connection. p may be nil.
func (p *prober) request(conn *os.File, m initproto.Message) (err error) {
	index, run := m.Number(), &probe{quiet: m.Kind == initproto.QuietProbe, keep: m.Kind == initproto.OutputProbe}
	if run.keep {
		if index, run.quiet, err = initproto.ParseOutputProbe(m.Body); err != nil {
			return err
		}
	}
	if p == nil || uint64(index) >= uint64(len(p.plan.Probes)) {
		return errors.New("the container has no such check")
	}
	fd, err := unix.FcntlInt(conn.Fd(), unix.F_DUPFD_CLOEXEC, 0)
	if err != nil {
		return err
	}
	_ = syscall.SetNonblock(fd, true) // so that waiting needs no thread
	run.conn = os.NewFile(uintptr(fd), "control connection")
	started := make(chan error)
	p.work <- func() { started <- p.start(p.plan.Probes[index], run) }
	if err = <-started; err != nil {
		_ = run.conn.Close()
	}
	return err
}

func (p *prober) start(command initproto.Hook, run *probe) error {
	plan := *p.plan
	plan.Path, plan.Args, plan.Env = command.Path, command.Args, command.Env
	plan.Terminal = false
	if plan.Root != nil {
		root := *plan.Root
		root.Start, plan.Root = nil, &root
	}
	start := spawn
	if plan.Namespaces { // only the stage closes our descriptors before exec, and the ones we hold for guests lead to hidden sandboxes
		start = spawnStage
	}
	files := []uintptr{0, 2, 2} // everything that probes print goes to stderr, as in Mesos
	if run.quiet {
		files = []uintptr{0, 0, 0} // the null device
	}
	if run.keep {
		output, pipe, err := newTail(run.quiet)
		if err != nil {
			return err
		}
		defer pipe.Close()
		run.output, files = output, []uintptr{0, pipe.Fd(), pipe.Fd()}
	}
	pid, err := start(&plan, files)
	if err != nil {
		return err
	}
	p.waiting[pid] = run
	go func() {
		_, _ = run.conn.Read(make([]byte, 1)) // until either side closes it
		p.work <- func() {
			if p.waiting[pid] == run { // the agent has given up, or died
				_ = syscall.Kill(-pid, syscall.SIGKILL)
				p.finish(pid, syscall.WaitStatus(syscall.SIGKILL))
			}
		}
	}()
	return nil
}

// finish tells the agent how a process has ended, if it's a probe.
func (p *prober) finish(pid int, status syscall.WaitStatus) {
	if run := p.waiting[pid]; run != nil {
		delete(p.waiting, pid)
		if run.keep && status != 0 {
			go func() { run.reply(status, run.output.await()) }()
		} else {
			run.reply(status, nil)
		}
	}
}

func (p *probe) reply(status syscall.WaitStatus, output []byte) {
	m := initproto.ProbeReply(uint32(status))
	m.Body = append(m.Body, output...)
	_, _ = p.conn.Write(initproto.AppendMessage(nil, m))
	_ = p.conn.Close()
}
