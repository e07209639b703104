package daemon

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"runtime"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/agent"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/launcher"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/durable"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/trash"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/host/internal/link"
	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/host/internal/task/runas"
	"github.com/mezzo-cluster/mezzo/host/internal/telemetry"
	"github.com/mezzo-cluster/mezzo/internal/turn"
	"github.com/mezzo-cluster/mezzo/internal/version"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// agentLink passes the master's messages to the state machine.
type agentLink struct{ daemon *agentDaemon }

func (l agentLink) Hello() *linkv1.Hello {
	s := l.daemon.loop.State()
	capabilities := []string{linkv1.Executors}
	if runtime.GOOS == "linux" && l.daemon.conf.Launcher != "posix" && s.TaskUser == "" {
		capabilities = append(capabilities, linkv1.ImageUsers)
	}
	return &linkv1.Hello{Version: version.Mezzo(), AgentId: s.AgentID, Instance: s.Instance, Epoch: s.Epoch, Capabilities: capabilities}
}

func (l agentLink) Welcomed(conn, master string, epoch uint64, w *linkv1.Welcome) {
	l.daemon.ports.keepMaster(master)
	l.daemon.welcome.Store(w)
	if err := l.daemon.durable.SaveGuarded(!w.GetAnonymousClients()); err != nil {
		l.daemon.Log.Warn("cannot remember for the next start whether executors need their tokens", "error", err)
	}
	l.daemon.loop.Post(agent.MasterConnected{Conn: agent.ConnID(conn), Epoch: epoch, Address: master, Welcome: w})
}

func (l agentLink) Received(conn string, msg *linkv1.ToAgent) {
	l.daemon.beginTrace(msg)
	l.daemon.loop.Post(agent.MasterMessage{Conn: agent.ConnID(conn), Msg: msg})
}

var _ link.SlowAgent = agentLink{}

// Settle implements link.SlowAgent.
func (l agentLink) Settle(ctx context.Context) { _ = l.daemon.loop.Settle(ctx) } // the connection or the agent is ending

func (l agentLink) Gone(conn string) {
	l.daemon.loop.Post(agent.MasterGone{Conn: agent.ConnID(conn)})
}

// masterPort sends to the master.
type masterPort struct{ daemon *agentDaemon }

func (p masterPort) Send(conn agent.ConnID, msg *linkv1.ToMaster) {
	p.daemon.endTrace(msg.GetUpdate())
	p.daemon.sendDecorated(string(conn), msg)
}
func (p masterPort) Redial(conn agent.ConnID) { p.daemon.client.Redial(string(conn)) }

// identityPause is the pause between attempts to write the agent's identity to a full disk.
const identityPause = 10 * time.Second

// durablePort writes state that must survive a crash of the machine.
type durablePort struct {
	daemon *agentDaemon
	ctx    context.Context //nolint:containedctx // ends with the agent
}

func (p durablePort) Sync(id uint64, op agent.Durable) {
	p.daemon.durable.Apply(op, func(err error) {
		saved, operations := op.(agent.SaveOperations)
		if errors.Is(err, durable.ErrFull) && operations {
			p.daemon.loop.Post(agent.Synced{ID: id, Full: true})
			return
		}
		if errors.Is(err, durable.ErrFull) {
			p.daemon.Log.Error("disk full: waiting to write the agent's identity", "error", err)
			time.AfterFunc(identityPause, func() { p.Sync(id, op) })
			return
		}
		if err != nil {
			p.daemon.fail(fmt.Errorf("write the agent's identity: %w", err))
			return
		}
		if operations {
			p.daemon.changeFolders(p.ctx, id, saved.Volumes)
		}
		p.daemon.loop.Post(agent.Synced{ID: id})
	})
}

func (a *agentDaemon) fail(err error) {
	select {
	case a.failed <- err:
	default: // the agent is already ending
	}
}

// sandboxPort deletes sandboxes.
type sandboxPort struct {
	remove func(dir string) error
	post   func(agent.Event)

	mu      sync.Mutex
	waiting map[string][]string // directories by principal
	workers map[string]int      // by principal
}

// removalsAtOnce is how many sandboxes of one principal are deleted at a time. Principals don't wait for each other, because a task can
// make a removal take any time: it can keep a folder of the sandbox open, and make new ones below it.
const removalsAtOnce = 4

func newSandboxPort(a *agentDaemon) *sandboxPort {
	return &sandboxPort{
		remove: func(dir string) error {
			unlinked := launcher.UnlinkLatest(dir) // first, or the link would keep the empty folders above it
			return errors.Join(unlinked, trash.Remove(a.conf.WorkDir, dir))
		},
		post: func(e agent.Event) { a.loop.Post(e) },
	}
}

// Remove queues a sandbox. When the disk fills up, all of them are due at once, so those that wait get no goroutines.
func (p *sandboxPort) Remove(principal, dir string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.waiting == nil {
		p.waiting, p.workers = map[string][]string{}, map[string]int{}
	}
	p.waiting[principal] = append(p.waiting[principal], dir)
	if p.workers[principal] < removalsAtOnce {
		p.workers[principal]++
		go p.work(principal)
	}
}

// work deletes a principal's sandboxes until none are waiting.
func (p *sandboxPort) work(principal string) {
	for dir, ok := p.next(principal); ok; dir, ok = p.next(principal) {
		removed := agent.SandboxRemoved{Directory: dir}
		if err := p.remove(dir); err != nil {
			removed.Err = err.Error()
		}
		p.post(removed)
	}
}

// next takes a principal's oldest sandbox from the queue. If there is none, the calling worker must end.
func (p *sandboxPort) next(principal string) (dir string, ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if queue := p.waiting[principal]; len(queue) > 0 {
		p.waiting[principal] = queue[1:]
		return queue[0], true
	}
	delete(p.waiting, principal)
	if p.workers[principal]--; p.workers[principal] == 0 {
		delete(p.workers, principal)
	}
	return "", false
}

// processPort ends the daemon.
type processPort struct{ daemon *agentDaemon }

func (p processPort) Exit(e agent.Exit) {
	select {
	case p.daemon.exited <- e:
	default: // the agent is already ending
	}
}

// authorizerPort asks the authorizer whether tasks may run on this agent.
type authorizerPort struct {
	daemon *agentDaemon
	ctx    context.Context //nolint:containedctx // ends with the agent
	// decoded limits the questions of each principal that are in memory in decoded form, which can be many times as large.
	decoded *turn.Lines
}

func newAuthorizerPort(ctx context.Context, a *agentDaemon) authorizerPort {
	return authorizerPort{daemon: a, ctx: ctx, decoded: &turn.Lines{}}
}

func (p authorizerPort) Authorize(q agent.Authorize) {
	go func() {
		answer := agent.Authorized{Container: q.Container}
		ctx, cancel := context.WithTimeout(p.ctx, p.daemon.conf.LaunchTimeout)
		defer cancel()
		allowed, err := p.ask(ctx, q)
		var denied *auth.DeniedError
		switch {
		case err == nil:
			answer.Refused = q.Trusts &^ allowed
		case errors.As(err, &denied):
			answer.Denied = denied.Error()
		default:
			answer.Unavailable = err.Error()
		}
		p.daemon.loop.Post(answer)
	}()
}

// ask returns the ways in which the authorizer lets a task run, and waits for the authorizer if it is down.
func (p authorizerPort) ask(ctx context.Context, q agent.Authorize) (runas.Trusts, error) {
	const atOnce = 16
	var down *auth.UnavailableError
	for {
		done, err := p.decoded.Take(ctx, q.Principal, atOnce)
		switch {
		case err != nil && down != nil:
			return 0, down
		case err != nil:
			return 0, fmt.Errorf("wait until the authorizer has decided about the principal's other tasks: %w", err)
		}
		allowed, err := p.askOnce(ctx, q)
		if done(); !errors.As(err, &down) || backoff.Sleep(ctx, authorizerPoll) != nil {
			return allowed, err
		}
	}
}

func (p authorizerPort) askOnce(ctx context.Context, q agent.Authorize) (runas.Trusts, error) {
	framework, task := &mesos.FrameworkInfo{}, &mesos.TaskInfo{}
	if err := errors.Join(proto.Unmarshal(q.Framework, framework), proto.Unmarshal(q.Task, task)); err != nil {
		return 0, fmt.Errorf("decode task: %w", err)
	}
	ctx = p.daemon.tracer.Resume(ctx, telemetry.SpanKey{Framework: framework.GetId().GetValue(), Task: task.GetTaskId().GetValue()})
	object := taskObject(framework, task, p.daemon.loop.State().TaskUser)
	object.AgentAttributes, _ = p.daemon.attributes() // the agent has started with them
	// Without authentication, anybody could use the framework's principal, so ignore it.
	who := auth.Anonymous
	if p.daemon.conf.Authentication != nil {
		if err := json.Unmarshal(q.Caller, &who); err != nil && len(q.Caller) > 0 {
			return 0, fmt.Errorf("decode groups and claims: %w", err)
		}
		who.Name = framework.GetPrincipal()
	}
	var objects []auth.Object
	for trust := range q.Trusts.All {
		objects = append(objects, object.With(trust))
	}
	v, err := p.daemon.control.Decide(ctx, who, authorizer.RunTask, objects...)
	if err != nil {
		return 0, err
	}
	allowed, reason := auth.Allowed(q.Trusts, task, v.Decisions)
	if allowed == 0 {
		return 0, &auth.DeniedError{Principal: who, Action: authorizer.RunTask, Reason: reason}
	}
	return allowed, nil
}

// taskObject returns the task for policies.
func taskObject(f *mesos.FrameworkInfo, t *mesos.TaskInfo, agentUser string) *auth.Task {
	role := ""
	for _, r := range t.GetResources() {
		role = r.GetAllocationInfo().GetRole()
	}
	return &auth.Task{
		ID: t.GetTaskId().GetValue(), Role: role, Agent: t.GetAgentId().GetValue(), AgentUser: agentUser,
		Info: func() *mesos.TaskInfo { return t }, Framework: auth.FrameworkOf(f),
	}
}
