package daemon

import (
	"context"
	"errors"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/host/internal/master"
	"github.com/mezzo-cluster/mezzo/host/internal/master/registry"
	"github.com/mezzo-cluster/mezzo/host/internal/master/registry/raftstore"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin/report"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
)

type agentPort struct{ daemon *masterDaemon }

func (p agentPort) Send(conn master.ConnID, msg *linkv1.ToAgent) {
	p.daemon.passTrace(msg)
	p.daemon.link.Send(string(conn), msg)
}
func (p agentPort) Close(conn master.ConnID) { p.daemon.link.Close(string(conn)) }
func (p agentPort) CloseAll()                { p.daemon.link.Follow() }

type registryPort struct{ epoch *epoch }

func (p registryPort) Commit(id uint64, op registry.Op) {
	e := p.epoch
	e.daemon.store.Commit(e.number, op, func(err error) {
		switch {
		case err == nil:
			e.announceLoss(op)
			e.loop.Post(master.Committed{ID: id})
		case errors.Is(err, raftstore.ErrNotLeader):
			e.loop.Post(master.EpochEnded{})
		default:
			// The committed operation is invalid, so the state machine's copy of the registry must be wrong.
			e.fail(err)
		}
	})
}

type allocatorPort struct{ epoch *epoch }

func (p allocatorPort) Update(seq uint64, u allocator.Update) {
	if s := p.epoch.driver; s != nil {
		s.Update(seq, u)
	}
}

func (p allocatorPort) Answer(generation uint64, answers []allocator.Answer) {
	if s := p.epoch.driver; s != nil {
		s.Answer(generation, answers)
	}
}

type allocatorClient struct{ epoch *epoch }

func (c allocatorClient) Pause(ctx context.Context) error {
	if err := c.epoch.loop.Enqueue(ctx, master.AllocatorDown{}); err != nil {
		return err
	}
	return c.epoch.loop.Settle(ctx)
}

func (c allocatorClient) Snapshot() allocator.Snapshot {
	return c.epoch.loop.State().AllocatorSnapshot()
}

func (c allocatorClient) Ready(ctx context.Context, generation uint64) error {
	return c.epoch.loop.Enqueue(ctx, master.AllocatorReady{Generation: generation})
}

func (c allocatorClient) Propose(ctx context.Context, generation uint64, batch []allocator.Allocation) error {
	return c.epoch.loop.Enqueue(ctx, master.Allocations{Generation: generation, Batch: batch})
}

func (c allocatorClient) Rescind(ctx context.Context, generation uint64, batch []allocator.Rescission) error {
	return c.epoch.loop.Enqueue(ctx, master.Rescissions{Generation: generation, Batch: batch})
}

func (c allocatorClient) TakeBack(ctx context.Context, generation uint64, batch []allocator.Notice) error {
	return c.epoch.loop.Enqueue(ctx, master.Notices{Generation: generation, Batch: batch})
}

// linkHandler passes the agents' messages to the state machine. It blocks while the queue is full, which slows down the agents.
type linkHandler struct{ epoch *epoch }

func (h linkHandler) enqueue(e master.Event) {
	// Enqueue only fails if the epoch has ended.
	_ = h.epoch.loop.Enqueue(h.epoch.ctx, e)
}

func (h linkHandler) Connected(conn, principal, address string, hello *linkv1.Hello) {
	h.enqueue(master.AgentConnected{Conn: master.ConnID(conn), Principal: principal, Address: address, Hello: hello})
}

// Queue implements link.Handler.
func (h linkHandler) Queue(conn string, msg *linkv1.ToMaster) int {
	ev := master.ReadAgentMessage(master.ConnID(conn), h.epoch.number, msg)
	switch msg.GetBody().(type) {
	case *linkv1.ToMaster_Update, *linkv1.ToMaster_OperationUpdate, *linkv1.ToMaster_ExecutorExited, *linkv1.ToMaster_Message:
		// These messages use the bulk queue, because one tenant can make all agents send them at once.
		_ = h.epoch.loop.EnqueueBulk(h.epoch.ctx, ev) // fails only if the epoch has ended
	default:
		h.enqueue(ev)
	}
	return ev.Size()
}

// Settle implements link.Handler.
func (h linkHandler) Settle() { _ = h.epoch.loop.Settle(h.epoch.ctx) } // fails only if the epoch has ended

func (h linkHandler) Gone(conn string) { h.enqueue(master.AgentGone{Conn: master.ConnID(conn)}) }

// considered waits until the allocator has processed all changes so far, or ctx ends.
func (m *masterDaemon) considered(ctx context.Context) {
	if e := m.epoch.Load(); e != nil && e.driver != nil {
		e.driver.Considered(ctx, e.loop.State().Sequence())
	}
}

func isReady(p *plugin.Plugin) bool { return p.Status().State == report.Ready }

// filters returns the number of decline filters that are in effect for a framework in a role.
func (m *masterDaemon) filters(framework, role string) int {
	if e := m.epoch.Load(); e != nil && e.driver != nil {
		return e.driver.Filters(framework, role)
	}
	return 0
}

func (e *epoch) addAllocator(into map[string]float64) {
	if e.driver == nil {
		return
	}
	into["allocator/mesos/allocation_runs"] = float64(e.driver.Stats().Rounds)
	e.driver.Runs().AddTo(into, "allocator/mesos/allocation_run_ms")
	e.driver.Waits().AddTo(into, "allocator/mesos/allocation_run_latency_ms")
	queued := float64(e.driver.Stats().Queued)
	into["allocator/event_queue_dispatches"], into["allocator/mesos/event_queue_dispatches"] = queued, queued
}
