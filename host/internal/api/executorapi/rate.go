package executorapi

import (
	"context"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/agent"
	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/internal/protofield"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// Everybody's messages and updates share the agent's connection to the master. Executors can send faster than it drains, and other
// principals' updates would wait behind their data.
const (
	// Each principal is limited to sendRate bytes per second, with bursts of up to sendBurst.
	sendRate, sendBurst = 16 << 20, 8 << 20
	// freeCall is the size up to which a call doesn't count, so that ordinary status updates never wait.
	freeCall = 4 << 10
	// maxSendWait is how long a call can wait. This also limits the memory that waiting calls use.
	maxSendWait = 2 * time.Second
)

// awaitRate waits until a principal's executors may send size more bytes.
func (x *API) awaitRate(ctx context.Context, principal string, size int) error {
	if size <= freeCall {
		return nil
	}
	if err := x.checkBacklog(principal); err != nil {
		return err
	}
	if wait := x.sent.Charge(auth.Principal{Name: principal}, size); wait > 0 && backoff.Sleep(ctx, wait) != nil {
		return endpoint.Unavailable(time.Second, "The agent is busy or stopping")
	}
	return nil
}

// checkBacklog returns an error if a principal's next call would have to wait too long.
func (x *API) checkBacklog(principal string) error {
	if x.sent.Delay(auth.Principal{Name: principal}) > maxSendWait {
		return endpoint.Unavailable(time.Second, "This principal's executors are sending too much data; try again later")
	}
	return nil
}

// A SUBSCRIBE may be tiny, but the agent decodes the executor's and the framework's descriptions and sends them back. It also goes through
// the executor's tasks, and may repeat a KILL for each.
const (
	// partCost and taskCost are how many bytes each part of a description and each task count as.
	partCost, taskCost = 256, 1 << 10
	// freeSubscription is the cost up to which a SUBSCRIBE doesn't count, so that ordinary executors never wait.
	freeSubscription = 16 << 10
)

// awaitSubscription waits until an executor may subscribe with a call of the given decoded size.
func (x *API) awaitSubscription(ctx context.Context, e *agent.Executor, f *agent.Framework, size int) error {
	cost := size + len(e.Info) + len(f.Info) + taskCost*(len(e.Queued)+len(e.Tasks)+len(e.Terminated))
	if err := x.checkBacklog(e.Principal); err != nil && cost > freeSubscription { // counting parts takes time, too
		return err
	}
	cost += partCost * (parts(e.Info, &mesos.ExecutorInfo{}) + parts(f.Info, &mesos.FrameworkInfo{}))
	if cost <= freeSubscription {
		return nil
	}
	return x.awaitRate(ctx, e.Principal, cost)
}

// parts counts the messages and list items in a description.
func parts(encoded []byte, of proto.Message) int {
	n, _ := protofield.Check(encoded, of.ProtoReflect().Descriptor()) // the master has checked it
	return n
}
