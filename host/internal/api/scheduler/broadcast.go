package scheduler

import (
	"context"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// SUBSCRIBE and UPDATE_FRAMEWORK make the master send a framework's description to every agent where it runs. In a large cluster, a few calls
// a second could fill the master's network, and each connection that has to wait for it holds a buffer.
const (
	// Each principal is limited to broadcastRate bytes per second, with bursts of up to broadcastBurst.
	broadcastRate, broadcastBurst = 16 << 20, 32 << 20
	// copyOverhead is added to the size of each message, because even a short one takes a system call.
	copyOverhead     = 1 << 10
	maxBroadcastWait = 10 * time.Second
)

// awaitBroadcast waits until the master may send a framework's new description to agents.
func (e *Endpoint) awaitBroadcast(ctx context.Context, who auth.Principal, info *mesos.FrameworkInfo) error {
	size := e.broadcastSize(who, info)
	if size == 0 {
		return nil
	}
	if wait := e.broadcasts.Delay(who); wait > maxBroadcastWait {
		return endpoint.Unavailable(wait-maxBroadcastWait+time.Second,
			"The frameworks of principal '%s' subscribe or change their descriptions too often; try again later", who.Name)
	}
	if wait := e.broadcasts.Charge(who, size); wait > 0 {
		return backoff.Sleep(ctx, wait)
	}
	return nil
}

// broadcastSize estimates how many bytes agents get if a framework has a new description. It assumes that no two tasks share an agent.
func (e *Endpoint) broadcastSize(who auth.Principal, info *mesos.FrameworkInfo) int {
	state := e.Master.State()
	if state == nil {
		return 0
	}
	f := state.Framework(info.GetId().GetValue())
	if f == nil || f.Principal != who.Name { // the delay must not tell strangers anything about it
		return 0
	}
	agents, _ := state.AgentCounts()
	copies := 0
	for range state.Tasks(f.ID) {
		if copies++; copies >= agents {
			break
		}
	}
	for range state.Executors(f.ID) {
		if copies++; copies >= agents {
			break
		}
	}
	return min(copies, agents) * (copyOverhead + proto.Size(info) + len(f.User)) // it keeps its user, even if info has none
}
