package daemon

import (
	"fmt"
	"net"
	"time"

	"golang.org/x/time/rate"
	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/api/scheduler"
	"github.com/mezzo-cluster/mezzo/host/internal/master/registry"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	"github.com/mezzo-cluster/mezzo/sdk/hook"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/mesosjson"
)

func (m *masterDaemon) decorator() scheduler.Decorator {
	if len(m.hooks) == 0 {
		return nil
	}
	return m.hooks.DecorateTask
}

// announceLoss notifies the hooks in the background if a committed change has removed an agent from the cluster. Call
// it before posting the commit to the state machine, because the state machine forgets the agent at that point.
func (e *epoch) announceLoss(op registry.Op) {
	var r hook.AgentLostRequest
	switch op := op.(type) {
	case registry.MarkUnreachable:
		r.Agent, r.Reason = op.ID, "unreachable"
	case registry.MarkGone:
		r.Agent, r.Reason = op.ID, "gone"
	case registry.RemoveAgent:
		r.Agent, r.Reason = op.ID, "removed"
	default:
		return
	}
	if a := e.loop.State().Agent(r.Agent); a != nil {
		r.Hostname = a.Hostname
	}
	go func() {
		if err := e.daemon.hooks.AgentLost(e.ctx, r); err != nil {
			e.daemon.Log.Warn("hook missed the loss of an agent", "agent", r.Agent, "error", err)
		}
	}()
}

// announceLeadership tells the hooks every second that this master is the leader, until the epoch ends.
func (e *epoch) announceLeadership() {
	// Clients connect to the host name that the hooks receive, so use the same name as in redirects.
	host, _, _ := net.SplitHostPort(e.daemon.advertised) // masterInfo has validated the address
	info := proto.CloneOf(e.info)
	info.Hostname, info.Address.Hostname = &host, &host
	text, err := mesosjson.Marshal(info)
	if err != nil {
		e.fail(fmt.Errorf("encode master info: %w", err))
		return
	}
	warning := rate.Sometimes{Interval: time.Minute}
	for ; e.ctx.Err() == nil && e.daemon.store.Confirm(e.ctx, e.number); _ = backoff.Sleep(e.ctx, time.Second) {
		err := e.daemon.hooks.Leading(e.ctx, hook.LeadingRequest{Epoch: e.number, ID: e.id, Info: string(text)})
		if err != nil && e.ctx.Err() == nil {
			warning.Do(func() { e.daemon.Log.Warn("hook wasn't told that this master is the leader", "error", err) })
		}
	}
}
