package executorapi

import (
	"context"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	executorv1 "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/executor"
)

// awaitRoom delays a call with a message or a large update while the principal is over its rate for the whole cluster. Call leave once the agent
// has handled it. A principal's calls go one at a time. Otherwise, all waiting calls would proceed at once and overfill the backlog.
func (x *API) awaitRoom(ctx context.Context, principal string, call *executorv1.Call) (leave func(), err error) {
	hasData := call.GetType() == executorv1.Call_MESSAGE || isLarge(call.GetUpdate()) ||
		slices.ContainsFunc(call.GetSubscribe().GetUnacknowledgedUpdates(), isLarge)
	if !hasData || principal == "" {
		return func() {}, nil
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	if leave, err = x.sending.Take(ctx, principal, 1); err == nil {
		if x.agent.AwaitRoom(ctx, principal) == nil {
			return leave, nil
		}
		leave()
	}
	return nil, endpoint.Unavailable(time.Second, "This principal's executors are sending too much data to the master; try again later")
}

func isLarge(u *executorv1.Call_Update) bool { return proto.Size(u) > freeCall }
