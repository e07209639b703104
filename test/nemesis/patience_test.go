//go:build linux

package nemesis

import (
	"context"
	"errors"
	"fmt"
	"os"
	"runtime"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/backoff"
)

// clientPatience is how long a client waits. It's shorter than a front door takes to give up on a dead instance and try another.
const clientPatience = 1500 * time.Millisecond

var errTooSlow = errors.New("no answer in time")

// withPatience returns a context that ends when a client would give up. All machines share the test's CPUs, so the
// timeout is extended to make up for time spent waiting for a CPU. On an idle host, the timeout is just clientPatience.
func withPatience(ctx context.Context) (context.Context, func()) {
	const tick = 100 * time.Millisecond
	ctx, cancel := context.WithCancelCause(ctx)
	go func() {
		for waited := time.Duration(0); waited < clientPatience && backoff.Sleep(ctx, tick) == nil; {
			waited += tick / time.Duration(crowding())
		}
		cancel(errTooSlow)
	}()
	return ctx, func() { cancel(nil) }
}

// crowding estimates how many times slower than usual the host is, up to 10. A dozen runnable threads per CPU counts as
// normal speed, because clients hardly notice that load.
func crowding() int {
	text, _ := os.ReadFile("/proc/loadavg")
	var average float64
	var runnable int
	_, _ = fmt.Sscanf(string(text), "%f %f %f %d/", &average, &average, &average, &runnable)
	return min(10, max(1, runnable/(12*runtime.NumCPU())))
}
