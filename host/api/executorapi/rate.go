package executorapi

import (
	"context"
	"time"

	"github.com/mezzo-cluster/mezzo/host/access"
	"github.com/mezzo-cluster/mezzo/host/api/endpoint"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
)

// Everybody's messages and updates share the agent's connection to the master, in order. Executors can send faster than it drains, and other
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
	who := access.Principal{Name: principal}
	if size <= freeCall {
		return nil
	}
	if x.sent.Delay(who) > maxSendWait {
		return endpoint.Unavailable(time.Second, "This principal's executors are sending too much data; try again later")
	}
	if wait := x.sent.Charge(who, size); wait > 0 && backoff.Sleep(ctx, wait) != nil {
		return endpoint.Unavailable(time.Second, "The agent is busy or stopping")
	}
	return nil
}
