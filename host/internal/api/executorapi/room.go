package executorapi

import (
	"context"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/internal/server/admit"
	executorv1 "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/executor"
)

// smallUpdate is the largest update that skips the link's flow control. It's big enough that ordinary updates never wait.
const smallUpdate = 4 << 10

// awaitRoom applies flow control to executors. While the link to the master is backed up, it blocks calls that carry a
// message or a large update. Each principal's calls proceed one at a time, because releasing them all at once would
// make the link drop messages. Call leave once the agent has handled the call.
func (x *API) awaitRoom(ctx context.Context, principal string, call *executorv1.Call) (leave func(), err error) {
	hasData := call.GetType() == executorv1.Call_MESSAGE || isLarge(call.GetUpdate()) ||
		slices.ContainsFunc(call.GetSubscribe().GetUnacknowledgedUpdates(), isLarge)
	if !hasData {
		return func() {}, nil
	}
	admit.From(ctx).Pause()
	if leave, err = x.sending.Take(ctx, principal, 1); err == nil {
		if x.agent.AwaitRoom(ctx) == nil {
			return leave, nil
		}
		leave()
	}
	return nil, interrupted()
}

func isLarge(u *executorv1.Call_Update) bool { return proto.Size(u) > smallUpdate }
