package process

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/plugin/cgroup"
)

// Dynamic stands for a user that no account has, and so no task. A task with the plugin's user could signal and trace the plugin and
// read its memory.
const Dynamic = "dynamic"

// Spec says how to run a program.
type Spec struct {
	// Binary still belongs to the caller, who may close it after Start.
	Binary *Binary
	// Name is the name of the process. Linux keeps the first 15 bytes.
	Name string
	// LinkDir is a folder for this process alone. The plugin's user must be able to search it but not to change it. On
	// Linux the program is executed through a symbolic link in it. It must exist as long as the process does.
	LinkDir string
	// Env is the complete environment.
	Env []string
	// User and Group are names or numbers. Empty means the host's own. User may be Dynamic.
	User  string
	Group string
	// DynamicID is the user and group ID if User is Dynamic: one of DynamicIDs.
	DynamicID int
	// Cgroup is the control group in which the process starts. Nil means the host's own.
	Cgroup *cgroup.Group
	// SocketDir is the only folder in which the plugin may listen.
	SocketDir string
	// Stdout gets everything that the plugin prints after its first line. Stderr gets its standard error.
	Stdout io.Writer
	Stderr io.Writer
}

// Process is a plugin's process. It implements go-plugin's runner.Runner.
type Process struct {
	spec  Spec
	creds *credentials

	cmd            *exec.Cmd
	group          group
	stdin          *os.File // the host's end; when it's closed, the plugin knows that the host is gone
	stdout, stderr *os.File

	// first carries the first line of stdout and ends with the process. quiet never has any data. go-plugin reads these
	// instead of the real pipes, which descendants of the plugin may keep open.
	first, quiet *lineBuffer

	exited chan struct{}
	status *os.ProcessState
	// outOfMemory is set if the kernel killed something in the cgroup because of its memory limit.
	outOfMemory bool
	once        sync.Once

	mu      sync.Mutex  // guards the fields below
	running *os.Process // nil before the start
	// reaped is set when the process ID may belong to another process. It's no longer signaled then.
	reaped bool
	killed bool
	// network and address are where the plugin listens. They're empty until it has said so.
	network, address string
}

// New prepares a process. It looks up the user and group, and gives them the socket folder.
func New(spec Spec) (*Process, error) {
	creds, err := spec.credentials()
	if err != nil {
		return nil, err
	}
	if err := creds.own(spec.SocketDir); err != nil {
		return nil, fmt.Errorf("give the socket folder to the plugin's user: %w", err)
	}
	p := &Process{spec: spec, creds: creds, exited: make(chan struct{})}
	p.first, p.quiet = newLineBuffer(), newLineBuffer()
	return p, nil
}

// drainGrace is how long output is still read after the process has ended. A descendant might keep the pipes open
// forever.
const drainGrace = 250 * time.Millisecond

// Start starts the program. It ignores its context.
func (p *Process) Start(context.Context) (err error) {
	child, err := p.pipes()
	defer func() {
		for _, f := range child {
			f.Close()
		}
		if err != nil {
			p.release()
		}
	}()
	if err != nil {
		return err
	}
	p.cmd = &exec.Cmd{
		Args: []string{p.spec.Binary.Path}, Env: p.spec.Env,
		Stdin: child[0], Stdout: child[1], Stderr: child[2],
	}
	opened, err := execute(p.cmd, p.spec.Binary, filepath.Join(p.spec.LinkDir, p.spec.Name))
	child = append(child, opened...)
	if err != nil {
		return err
	}
	p.creds.apply(p.cmd)
	if err := p.launch(); err != nil {
		return p.spec.Binary.explainExecute(err)
	}
	p.mu.Lock()
	p.running = p.cmd.Process
	p.mu.Unlock()
	var drained sync.WaitGroup
	drained.Go(func() { drain(p.stdout, &firstLine{first: p.first, rest: p.spec.Stdout}) })
	drained.Go(func() { drain(p.stderr, p.spec.Stderr) })
	go p.await(&drained)
	if err := p.spec.Binary.unchanged(); err != nil {
		_ = p.Kill(context.Background())
		<-p.exited
		return err
	}
	return nil
}

// launch starts the program, in its cgroup if it has one.
func (p *Process) launch() error {
	if p.spec.Cgroup != nil {
		return p.spec.Cgroup.Start(p.cmd, p.group.start)
	}
	return p.group.start(p.cmd)
}

// pipes creates the standard streams and returns the plugin's ends of them.
func (p *Process) pipes() (child []*os.File, err error) {
	in, stdin, err := os.Pipe()
	if err != nil {
		return child, err
	}
	p.stdin, child = stdin, append(child, in)
	for _, host := range []**os.File{&p.stdout, &p.stderr} {
		r, w, err := os.Pipe()
		if err != nil {
			return child, err
		}
		*host, child = r, append(child, w)
	}
	return child, nil
}

// release closes the host's ends of the streams, and marks the process as ended.
func (p *Process) release() {
	p.once.Do(func() {
		for _, f := range []*os.File{p.stdin, p.stdout, p.stderr} {
			if f != nil {
				f.Close()
			}
		}
		p.first.Close()
		p.quiet.Close()
		close(p.exited)
	})
}

// await waits for the process itself and not for its pipes, which a descendant may keep open.
func (p *Process) await(drained *sync.WaitGroup) {
	p.group.wait(p.cmd.Process)
	p.mu.Lock()
	p.reaped = true
	p.mu.Unlock()
	p.group.close()
	_ = p.cmd.Wait()
	p.status = p.cmd.ProcessState
	p.outOfMemory = p.spec.Cgroup != nil && p.spec.Cgroup.OutOfMemory()
	deadline := time.Now().Add(drainGrace)
	_ = p.stdout.SetReadDeadline(deadline)
	_ = p.stderr.SetReadDeadline(deadline)
	drained.Wait()
	p.release()
}

// Exited returns a channel that is closed when the process has ended and its output has been read.
func (p *Process) Exited() <-chan struct{} { return p.exited }

// ExitText describes how the process ended, such as "exit status 2" or "signal: killed", and whether its cgroup ran out
// of memory. Call it only after Exited is closed.
func (p *Process) ExitText() string {
	if p.status == nil {
		return "not started"
	}
	if p.outOfMemory && killedBySystem(p.status) && !p.Killed() {
		return p.status.String() + ", since its cgroup ran out of memory"
	}
	return p.status.String()
}

// Killed reports whether Kill was called before the process ended.
func (p *Process) Killed() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.killed
}

// Wait waits for the process to end. It returns an error if the process wasn't started or didn't succeed, or if ctx
// ends first.
func (p *Process) Wait(ctx context.Context) error {
	select {
	case <-p.exited:
		if p.status == nil {
			return errNotStarted
		}
		if !p.status.Success() {
			return fmt.Errorf("%s", p.status)
		}
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Terminate asks the process and its group to end. On systems without a signal for that, it closes the plugin's
// standard input, as if the host were gone.
func (p *Process) Terminate() error {
	if !terminationSignal {
		return p.stdin.Close()
	}
	return p.signal(false)
}

// Kill kills the process and its group. It does not wait.
func (p *Process) Kill(context.Context) error { return p.signal(true) }

func (p *Process) signal(kill bool) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.running == nil || p.reaped {
		return nil
	}
	p.killed = p.killed || kill
	return p.group.signal(p.running, kill)
}

// Stdout returns a reader for the plugin's first line.
func (p *Process) Stdout() io.ReadCloser { return p.first }

// Stderr returns a reader without data, which ends with the process. Spec.Stderr gets the actual output.
func (p *Process) Stderr() io.ReadCloser { return p.quiet }

// Name returns the program's path.
func (p *Process) Name() string { return p.spec.Binary.Path }

// ID returns the process ID in decimal, or "" before the start.
func (p *Process) ID() string {
	if pid := p.PID(); pid != 0 {
		return strconv.Itoa(pid)
	}
	return ""
}

// PID returns the process ID, or 0 before the start.
func (p *Process) PID() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.running == nil {
		return 0
	}
	return p.running.Pid
}

// UID returns the ID of the user that the process runs as.
func (p *Process) UID() int { return p.creds.uid }

// Diagnose returns "": the plugin's output is in the log.
func (p *Process) Diagnose(context.Context) string { return "" }

// Own makes the process's user the owner of a folder.
func (p *Process) Own(dir string) error { return p.creds.own(dir) }
