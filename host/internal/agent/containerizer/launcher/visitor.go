//go:build unix

package launcher

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	goruntime "runtime"
	"slices"
	"syscall"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/initproto"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// visitor is a mezzo-init that runs a command in another container; see initproto.Nesting.Visit.
type visitor struct {
	process
	socket  *os.File
	leaving bool // it has reported the command's end, but may still be running
}

// wait returns when the command has ended and its output has been passed on.
func (v *visitor) wait(ctx context.Context) error {
	defer context.AfterFunc(ctx, func() { _ = v.socket.SetReadDeadline(time.Unix(1, 0)) })()
	var b [1]byte
	_, _ = v.socket.Read(b[:])
	if v.leaving = b[0] == initproto.ReplyEnded; v.leaving {
		return nil
	}
	return v.process.wait(ctx)
}

// dismiss has mezzo-init kill the command, which would survive if mezzo-init were killed first.
func (v *visitor) dismiss() {
	_ = v.socket.Close()
	time.AfterFunc(initPatience, func() { _ = v.signal(syscall.SIGKILL) })
}

func (v *visitor) close() {
	_ = v.socket.Close()
	if !v.leaving {
		v.process.close()
		return
	}
	go func() {
		_ = v.process.wait(context.Background())
		v.process.close()
	}()
}

// heldVisitor is a visitor that has no plan yet. It leaves the start socket to the visitor.
type heldVisitor struct {
	*heldInit
	plan *merged
}

func (heldVisitor) close() {}

// createVisitor starts the mezzo-init of a debug container. The plan is made later, in ready, so that this overlaps with the
// start.
func (l *initRuntime) createVisitor(c *container, plan *merged, status *os.File) (held, error) {
	p, socket, err := l.startControlled(c, plan, status, 0, nil)
	if err != nil {
		return nil, err
	}
	c.adopt(&visitor{process: p, socket: socket}, p.pid, p.start)
	return heldVisitor{&heldInit{runtime: l, c: c, socket: socket}, plan}, nil
}

// ready sends the plan, and returns when mezzo-init has entered the parent.
func (h heldVisitor) ready(ctx context.Context) error {
	message, err := h.encodePlan(ctx)
	if err != nil {
		return err
	}
	_, _ = h.socket.Write(message) // if this fails, mezzo-init has ended
	return h.heldInit.ready(ctx)
}

func (h heldVisitor) encodePlan(ctx context.Context) ([]byte, error) {
	l, c := h.runtime, h.c
	n, done, err := l.recall(ctx, c.parent)
	if err != nil {
		return nil, err
	}
	defer done()
	env, home := n.Env.strings(), n.Home
	if err := l.changeUser(ctx, c.parent, n, c.spec.User); err != nil {
		return nil, err
	}
	if i := slices.Index(env, "HOME="+home); i >= 0 { // the task hasn't set its own
		env[i] = "HOME=" + n.Home
	}
	command := initproto.Hook{Env: containerizer.WithVariables(env, c.spec.Command.Environment)}
	command.Path, command.Args = commandLine(c.spec.Command)
	start, err := l.visitPlan(c.parent, n, command, h.plan)
	if err != nil {
		return nil, err
	}
	start.Streams = streamsOf(&c.spec)
	return initproto.AppendPlan(nil, start), nil
}

// findVisitor resolves the user of another command in a container.
func (l *Launcher) findVisitor(ctx context.Context, c *container, n *note, name string) (account, error) {
	if n.OwnRoot {
		return l.findAccount(ctx, name, n.Trust, l.currentUserLists(ctx, c))
	}
	owner, err := l.resolve(ctx, name)
	if err != nil {
		return account{}, err
	}
	if owner == nil && n.UID != 0 {
		return account{}, errors.New("a command can't run as root in another user's container without an image, whose environment and volumes " +
			"would decide what root runs on the machine: leave out the user")
	}
	return account{owner, l.machineHome(ctx, c, owner)}, nil
}

// changeUser gives a note the user of a session. The new one gets no capability that the container couldn't have.
func (l *Launcher) changeUser(ctx context.Context, c *container, n *note, name string) error {
	name = cmp.Or(name, n.User)
	same, wasRoot := name == n.User, n.UID == 0
	if same && !n.ImageUser || !l.config.SwitchUser {
		return nil
	}
	found, err := l.findVisitor(ctx, c, n, name)
	if err != nil {
		return err
	}
	n.setUser(found, c.recorded().Heritage)
	if same || wasRoot && n.UID == 0 {
		return nil
	}
	n.NoNewPrivs = n.NoNewPrivs || n.Trust == containerizer.AsUser // see misleadsPrograms
	n.NoUserNamespaces = n.NoUserNamespaces || n.UID != 0 && l.config.Namespaces && len(n.Seccomp) == 0 && !n.Unconfined
	if n.Capabilities != nil {
		limit := n.Capabilities.Bounding &^ ptrace
		n.Capabilities = &initproto.Capabilities{Bounding: limit}
		if n.UID == 0 {
			n.Capabilities.Effective, n.Capabilities.Permitted = limit, limit
			if l.config.Privileges.Effective != nil {
				has, err := capabilityBits(l.config.Privileges.Effective)
				n.Capabilities = &initproto.Capabilities{Bounding: limit & has, Effective: limit & has, Permitted: limit & has}
				return err
			}
		}
	}
	return nil
}

// visitPlan returns the plan for running a command in a container. m holds the container's namespaces.
func (l *Launcher) visitPlan(c *container, n *note, command initproto.Hook, m *merged) (p *initproto.Plan, err error) {
	p = &initproto.Plan{
		Path: command.Path, Args: command.Args, Env: command.Env, Dir: n.Dir,
		SwitchUser: n.SwitchUser, UID: n.UID, GID: n.GID, Groups: n.Groups, Users: n.Users, NoUserNamespaces: n.NoUserNamespaces,
		Rlimits: n.Rlimits, Capabilities: n.Capabilities, NoNewPrivs: n.NoNewPrivs, Seccomp: string(n.Seccomp),
		Namespaces: l.config.Namespaces, JoinFiles: n.TasksFiles, Nesting: initproto.Nesting{Visit: true, Cgroup: n.Unified},
	}
	if n.OwnRoot {
		p.Root = &initproto.Root{}
	}
	if !p.Namespaces {
		return p, nil
	}
	if p.Users != nil {
		p.Users.Existing = m.openUsers(c)
	}
	kinds := []isolator.NamespaceType{isolator.NetworkNamespace, isolator.UTSNamespace, isolator.IPCNamespace, isolator.PIDNamespace}
	if p.Cgroup == "" {
		kinds = append(kinds, isolator.CgroupNamespace)
	}
	p.JoinNamespaces, err = m.openNamespaces(c, append(kinds, isolator.MountNamespace)...)
	return p, err
}

// probeGuest runs the command of a guest's probe, and returns its wait status. The host is in other namespaces, so a visitor does it.
func (l *initRuntime) probeGuest(ctx context.Context, c *container, p containerizer.Probe) (int, error) {
	plan := newMerged()
	defer plan.closeNamespaces()
	message, err := l.encodeProbe(ctx, c, p.Index, plan)
	if err != nil {
		return 0, err
	}
	output := l.null // unless the task has left the file alone
	if f, err := openRegular(filepath.Join(c.recorded().Heritage.Sandbox, "stderr"), os.O_WRONLY|os.O_APPEND); err == nil {
		defer f.Close() //nolint:errcheck // nothing is written through it here
		if !p.Quiet {
			output = f
		}
	}
	return l.runVisitor(ctx, c, &initProcess{
		name: l.config.Instance + "/" + c.id, message: message,
		files: [7]*os.File{l.null, output, output, nil, nil, l.null, l.null},
	})
}

// encodeProbe returns the encoded plan for running a guest's probe. It opens the guest's namespaces in m, and the caller closes them.
func (l *initRuntime) encodeProbe(ctx context.Context, c *container, index int, m *merged) ([]byte, error) {
	n, done, err := l.recall(ctx, c)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errNoProbe, err)
	}
	defer done()
	if n.ImageUser {
		found, err := l.findVisitor(ctx, c, n, n.User)
		if err != nil {
			return nil, err
		}
		n.setUser(found, c.recorded().Heritage)
	}
	command, err := n.probe(index)
	if err != nil {
		return nil, err
	}
	start, err := l.visitPlan(c, n, command, m)
	if err != nil {
		return nil, err
	}
	return initproto.AppendPlan(nil, start), nil
}

// runVisitor runs a command in a container until it or ctx ends, and returns its wait status.
func (l *initRuntime) runVisitor(ctx context.Context, c *container, i *initProcess) (int, error) {
	records, status, err := os.Pipe()
	if err != nil {
		return 0, err
	}
	defer records.Close() //nolint:errcheck // only read
	i.files[initproto.StatusFD] = status
	p, socket, err := l.spawnInit(i)
	_ = status.Close()
	if err != nil {
		return 0, fmt.Errorf("start mezzo-init: %w", err)
	}
	v, h := &visitor{process: p, socket: socket}, &heldInit{socket: socket}
	defer v.close()
	defer context.AfterFunc(ctx, v.dismiss)()
	if err = errors.Join(l.inheritScore(c, p.pid), h.ready(ctx)); err == nil {
		err = h.release(ctx)
	} else {
		v.dismiss()
	}
	if err = errors.Join(err, p.wait(context.WithoutCancel(ctx)), ctx.Err()); err != nil {
		return 0, err
	}
	b, err := io.ReadAll(records)
	if s := initproto.ParseStatus(b); s.Exited {
		return s.WaitStatus, nil
	}
	return killedStatus, err
}

// recall returns the note of a running container. On success, call done after encoding the plan; see decodeInTurn.
func (l *Launcher) recall(ctx context.Context, c *container) (n *note, done func(), err error) {
	r, keeper, request := c.recorded(), c, initproto.Request(initproto.Recall, nil)
	if r.Heritage.Traces {
		return nil, nil, errors.New("no other command can be run in a container with CAP_SYS_PTRACE, which could take over the process that starts it")
	}
	if r.Guest {
		keeper, request.Body = c.root(), []byte(c.id)
	}
	leave, err := l.noteRoom.takeBriefly(ctx, c, notesAtOnce, noteTurn)
	if err != nil {
		return nil, nil, fmt.Errorf("enter container %q: %w", c.id, err)
	}
	defer leave()
	var text []byte
	err = l.converseInTurn(ctx, keeper, func(conn *conversation) (err error) {
		if _, err = conn.ask(request); err == nil {
			text, err = io.ReadAll(io.LimitReader(conn.UnixConn, 8*maxNoted)) // conn.Read wraps io.EOF
		}
		return err
	})
	if err == nil {
		n, done, err = l.decodeInTurn(ctx, c, text)
	}
	if err != nil {
		return nil, nil, fmt.Errorf("enter container %q: %w", c.id, err)
	}
	return n, done, nil
}

// notesAtOnce is how many of a principal's notes are read or wait to be decoded. Each can take hundreds of kilobytes that nobody is charged for.
const notesAtOnce = 8

// noteTurn is how long a check or session can keep its turn to make a plan. If it takes longer, it's waiting for the kernel, so the
// next one can start.
const noteTurn = time.Second

// decodeInTurn decodes a note. The principal's other notes wait until done is called. With thousands of variables, making a plan
// from a note takes many milliseconds, and dozens of checks or sessions at once would starve the rest of the agent.
func (l *Launcher) decodeInTurn(ctx context.Context, c *container, text []byte) (n *note, done func(), err error) {
	if done, err = l.recalling.takeBriefly(ctx, c, 1, noteTurn); err != nil {
		return nil, nil, err
	}
	goruntime.Gosched() // let other goroutines run between turns
	n = &note{}
	if err := cmp.Or(json.Unmarshal(text, n), n.check()); err != nil {
		done()
		return nil, nil, err
	}
	return n, done, nil
}
