package sim

import (
	"fmt"
	"log/slog"
	"strconv"

	"github.com/mezzo-cluster/mezzo/host/internal/agent"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/host/internal/master"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
)

func masterTimer(k master.TimerKind) string { return "master " + k.String() }

func agentTimer(k agent.TimerKind) string { return "agent " + k.String() }

// seen counts an event or effect and starts its line in the trace.
func (w *world) seen(who, kind, machine, what string) *tracer {
	w.cover.hit(kind, machine+" "+what)
	if kind == "event" {
		return w.trace.begin(who, "<-").str("event", what)
	}
	return w.trace.begin(who, "->").str("effect", what)
}

// traceMasterEvent records an event for a leader.
func (w *world) traceMasterEvent(who string, event master.Event) {
	t := func(what string) *tracer { return w.seen(who, "event", "master", what) }
	switch e := event.(type) {
	case master.Started:
		t("Started").end()
	case master.Subscribe:
		t("Subscribe").str("stream", string(e.Stream)).str("framework", e.Info.GetId().GetValue()).
			str("denied", e.Denied).message(e.Info).end()
	case master.StreamClosed:
		t("StreamClosed").str("stream", string(e.Stream)).str("framework", e.Framework).end()
	case master.Call:
		t("Call").str("framework", e.Framework).str("type", e.Call.GetType().String()).num("denied", uint64(len(e.Denied))).
			message(e.Call).end()
	case master.Reconcile:
		t("Reconcile").str("framework", e.Framework).num("tasks", uint64(len(e.Tasks))).end()
	case master.AgentConnected:
		t("AgentConnected").str("conn", string(e.Conn)).end()
	case master.AgentMessage:
		toMaster(t("AgentMessage").str("conn", string(e.Conn)).num("epoch", e.Epoch), e.Msg).end()
	case master.AgentGone:
		t("AgentGone").str("conn", string(e.Conn)).end()
	case master.Committed:
		t("Committed").num("id", e.ID).end()
	case master.EpochEnded:
		t("EpochEnded").end()
	case master.TimerFired:
		t("TimerFired").str("timer", masterTimer(e.ID.Kind)).str("key", e.ID.Key).end()
	case master.Teardown:
		t("Teardown").str("framework", e.Framework).end()
	case master.MarkAgentGone:
		t("MarkAgentGone").str("agent", e.Agent).end()
	case master.ApplyOperation:
		t("ApplyOperation").str("agent", e.Agent).str("type", e.Operation.GetType().String()).end()
	case master.ChangeRoles:
		t("ChangeRoles").num("reply", uint64(e.Reply)).end()
	case master.KillTask:
		t("KillTask").str("framework", e.Framework).str("task", e.Task).end()
	case master.AuthorizerDown:
		t("AuthorizerDown").end()
	case master.AuthorizerReady:
		t("AuthorizerReady").end()
	default:
		w.traceAllocatorEvent(t, e)
	}
}

// traceAllocatorEvent records an event that comes from the allocator, and passes any other on.
func (w *world) traceAllocatorEvent(t func(what string) *tracer, event master.Event) {
	switch e := event.(type) {
	case master.Allocations:
		allocations(t("Allocations").num("generation", e.Generation), e).end()
	case master.Notices:
		line := t("Notices").num("generation", e.Generation)
		for _, n := range e.Batch {
			line.str("framework", n.Framework).str("agent", n.Agent)
			if len(n.Tasks) > 0 {
				line.str("tasks", fmt.Sprint(n.Tasks)).dur("deadline", n.Deadline.Sub(epochStart))
			}
		}
		line.end()
	case master.Rescissions:
		line := t("Rescissions").num("generation", e.Generation)
		for _, r := range e.Batch {
			line.str("framework", r.Framework).str("agent", r.Agent)
		}
		line.end()
	case master.AllocatorReady:
		t("AllocatorReady").num("generation", e.Generation).end()
	case master.AllocatorDown:
		t("AllocatorDown").end()
	default:
		w.traceMaintenance(t, e)
	}
}

// traceMasterEffect records an effect of a leader.
func (w *world) traceMasterEffect(who string, effect master.Effect) {
	t := func(what string) *tracer { return w.seen(who, "effect", "master", what) }
	switch e := effect.(type) {
	case master.SendScheduler:
		t("SendScheduler").str("framework", e.Framework).str("stream", string(e.Stream)).
			str("type", e.Event.GetType().String()).message(e.Event).end()
	case master.CloseStream:
		t("CloseStream").str("stream", string(e.Stream)).end()
	case master.SendAgent:
		toAgent(t("SendAgent").str("conn", string(e.Conn)), e.Msg).end()
	case master.CloseAgent:
		t("CloseAgent").str("conn", string(e.Conn)).end()
	case master.CloseAll:
		t("CloseAll").end()
	case master.Commit:
		t("Commit").num("id", e.ID).str("op", opName(e.Op)).end()
	case master.SetTimer:
		t("SetTimer").str("timer", masterTimer(e.ID.Kind)).str("key", e.ID.Key).dur("after", e.After).end()
	case master.CancelTimer:
		t("CancelTimer").str("timer", masterTimer(e.ID.Kind)).str("key", e.ID.Key).end()
	case master.Reply:
		t("Reply").num("id", uint64(e.ID)).num("code", uint64(e.Code)).str("message", e.Message).end()
	case master.Log:
		logLine(t("Log"), e.Msg, e.Attrs)
	case master.AllocatorUpdate:
		update(t("AllocatorUpdate").num("seq", e.Seq), e.Update).end()
	case master.AllocatorAnswer:
		line := t("AllocatorAnswer").num("generation", e.Generation)
		for _, a := range e.Answers {
			line.num("id", a.ID).str("offer", a.OfferID).str("refused", a.Refused)
		}
		line.end()
	default:
		w.violate("unknown effect %T", e)
	}
}

// traceAgentEvent records an event for an agent.
func (w *world) traceAgentEvent(who string, event agent.Event) {
	t := func(what string) *tracer { return w.seen(who, "event", "agent", what) }
	switch e := event.(type) {
	case agent.Started:
		t("Started").end()
	case agent.MasterConnected:
		t("MasterConnected").str("conn", string(e.Conn)).num("epoch", e.Epoch).end()
	case agent.MasterMessage:
		toAgent(t("MasterMessage").str("conn", string(e.Conn)), e.Msg).end()
	case agent.MasterGone:
		t("MasterGone").str("conn", string(e.Conn)).end()
	case agent.ContainerEvent:
		containerEvent(t("ContainerEvent").str("container", e.Event.Container()), e.Event).end()
	case agent.TimerFired:
		t("TimerFired").str("timer", agentTimer(e.ID.Kind)).str("key", e.ID.Key).end()
	case agent.ExecutorCall:
		t("ExecutorCall").str("container", e.Container).str("type", e.Call.GetType().String()).end()
	case agent.ExecutorGone:
		t("ExecutorGone").str("container", e.Container).end()
	case agent.ProviderChanged:
		t("ProviderChanged").str("total", e.Total.String()).end()
	case agent.ProviderStatus:
		t("ProviderStatus").str("state", e.State.String()).end()
	case agent.ProviderLeft:
		t("ProviderLeft").end()
	case agent.Resized:
		t("Resized").str("container", e.Container).str("error", e.Err).str("hurried", strconv.FormatBool(e.Hurried)).end()
	case agent.Synced:
		t("Synced").num("id", e.ID).str("full", strconv.FormatBool(e.Full)).end()
	case agent.VolumesDeleted:
		t("VolumesDeleted").num("sync", e.Sync).end()
	case agent.Authorized:
		t("Authorized").str("container", e.Container).str("denied", e.Denied).str("unavailable", e.Unavailable).end()
	case agent.SandboxRemoved:
		t("SandboxRemoved").str("directory", e.Directory).str("error", e.Err).end()
	case agent.Estimated:
		t("Estimated").end()
	case agent.DiskUsed:
		t("DiskUsed").end()
	case agent.RefusalChanged:
		t("RefusalChanged").str("reason", e.Reason).end()
	case agent.ResourcesChanged:
		t("ResourcesChanged").str("total", e.Total.String()).end()
	case agent.Shutdown:
		t("Shutdown").str("reason", e.Reason).end()
	default:
		w.violate("unknown event %T", e)
	}
}

// traceAgentEffect records an effect of an agent.
func (w *world) traceAgentEffect(who string, effect agent.Effect) {
	t := func(what string) *tracer { return w.seen(who, "effect", "agent", what) }
	switch e := effect.(type) {
	case agent.SendMaster:
		toMaster(t("SendMaster").str("conn", string(e.Conn)), e.Msg).end()
	case agent.Reconnect:
		t("Reconnect").str("conn", string(e.Conn)).end()
	case agent.Append:
		line := t("Append")
		for _, op := range e.Ops {
			if op.Value == nil {
				line.str("delete", op.Key)
			} else {
				line.str("put", op.Key).data(op.Value)
			}
		}
		line.end()
	case agent.Sync:
		t("Sync").num("id", e.ID).str("op", fmt.Sprintf("%T", e.Op)).end()
	case agent.Authorize:
		t("Authorize").str("container", e.Container).end()
	case agent.Launch:
		t("Launch").str("container", e.Spec.ID).str("task", e.Spec.Task).end()
	case agent.Stop:
		t("Stop").str("container", e.Container).end()
	case agent.Kill:
		t("Kill").str("container", e.Container).num("signal", uint64(e.Signal)).end()
	case agent.SendProvider:
		t("SendProvider").str("type", e.Event.GetType().String()).end()
	case agent.Resize:
		t("Resize").str("container", e.Container).str("resources", e.Resources.String()).end()
	case agent.HurryResize:
		t("HurryResize").str("container", e.Container).end()
	case agent.AnswerExecutor:
		t("AnswerExecutor").num("answer", uint64(e.Answer)).end()
	case agent.SendExecutor:
		t("SendExecutor").num("stream", uint64(e.Stream)).str("type", e.Event.GetType().String()).end()
	case agent.CloseExecutor:
		t("CloseExecutor").num("stream", uint64(e.Stream)).end()
	case agent.Probe:
		t("Probe").str("container", e.Container).end()
	case agent.Destroy:
		t("Destroy").str("container", e.Container).end()
	case agent.SetTimer:
		t("SetTimer").str("timer", agentTimer(e.ID.Kind)).str("key", e.ID.Key).dur("after", e.After).end()
	case agent.CancelTimer:
		t("CancelTimer").str("timer", agentTimer(e.ID.Kind)).str("key", e.ID.Key).end()
	case agent.RemoveSandbox:
		t("RemoveSandbox").str("directory", e.Directory).end()
	case agent.Exit:
		t("Exit").str("reason", e.Reason).end()
	case agent.Log:
		logLine(t("Log"), e.Msg, e.Attrs)
	default:
		w.violate("unknown effect %T", e)
	}
}

func containerEvent(t *tracer, event containerizer.Event) *tracer {
	switch e := event.(type) {
	case containerizer.Started:
		t.str("what", "started").num("pid", uint64(e.Pid))
	case containerizer.Failed:
		t.str("what", "failed").str("message", e.Message)
	case containerizer.Limited:
		t.str("what", "limited").str("resource", e.Limitation.Resource)
	case containerizer.Exited:
		t.str("what", fmt.Sprintf("exited %d known %t", e.WaitStatus, e.Known))
	case containerizer.Cleaned:
		t.str("what", "cleaned")
	}
	return t
}

func allocations(t *tracer, e master.Allocations) *tracer {
	for _, a := range e.Batch {
		t.num("id", a.ID).str("framework", a.Framework).str("agent", a.Agent).str("role", a.Role).
			str("resources", a.Resources.String())
	}
	return t
}

func logLine(t *tracer, msg string, attrs []slog.Attr) {
	t.str("msg", msg)
	for _, a := range attrs {
		t.str(a.Key, a.Value.String())
	}
	t.end()
}

func update(t *tracer, u allocator.Update) *tracer {
	switch u := u.(type) {
	case allocator.Recovered:
		return t.str("update", "Recovered").str("framework", u.Framework).str("agent", u.Agent).
			str("resources", u.Resources.String())
	case allocator.Allocated:
		return t.str("update", "Allocated").str("framework", u.Framework).str("agent", u.Agent).
			str("resources", u.Resources.String())
	case allocator.AgentAdded:
		t.str("update", "AgentAdded").str("agent", u.Agent.ID)
		for _, use := range u.Uses {
			t.str("framework", use.Framework).str("uses", use.Resources.String())
		}
		return t
	case allocator.AgentRemoved:
		return t.str("update", "AgentRemoved").str("agent", u.ID)
	}
	return t.str("update", fmt.Sprintf("%T", u))
}

// toMaster adds a message from an agent.
func toMaster(t *tracer, m *linkv1.ToMaster) *tracer {
	switch b := m.GetBody().(type) {
	case *linkv1.ToMaster_Register:
		t.str("say", "register").num("tasks", uint64(len(b.Register.GetTasks())))
	case *linkv1.ToMaster_Update:
		t.str("say", "update").str("framework", b.Update.GetFrameworkId()).str("task", b.Update.GetExecutorId()).
			num("latest", uint64(b.Update.GetLatestState())) //nolint:gosec // states are small numbers
	default:
		t.str("say", fmt.Sprintf("%T", b))
	}
	return t.message(m)
}

// toAgent adds a message from a master.
func toAgent(t *tracer, m *linkv1.ToAgent) *tracer {
	switch b := m.GetBody().(type) {
	case *linkv1.ToAgent_Registered:
		t.str("say", "registered").str("agent", b.Registered.GetAgentId())
	case *linkv1.ToAgent_KillTask:
		t.str("say", "kill").str("task", b.KillTask.GetTaskId())
	case *linkv1.ToAgent_Acknowledge:
		t.str("say", "acknowledge").str("task", b.Acknowledge.GetTaskId()).data(b.Acknowledge.GetUuid())
	default:
		t.str("say", fmt.Sprintf("%T", b))
	}
	return t.num("epoch", m.GetEpoch()).message(m)
}
