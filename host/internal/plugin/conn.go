package plugin

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/mezzo-cluster/mezzo/host/internal/telemetry"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	"github.com/mezzo-cluster/mezzo/sdk/proto/kind"
)

// Conn sends each call to the plugin's current process. Use it with the generated clients of the contracts, and pass
// the errors of calls to [Plugin.Wrap].
//
// Calls of another version of the contract than the one negotiated with that process fail with Unimplemented.
type Conn struct {
	plugin *Plugin
	wait   bool
}

// Conn returns a connection whose calls fail with ErrDown while the plugin is down. While the plugin is being replaced,
// they wait.
func (p *Plugin) Conn() *Conn { return &Conn{plugin: p} }

// WaitingConn returns a connection whose calls wait for the plugin until their context ends. Calls that fail for a
// reason that may pass are repeated, so use it only for calls that are safe to repeat.
func (p *Plugin) WaitingConn() *Conn { return &Conn{plugin: p, wait: true} }

// Invoke makes a call. The plugin's timeout applies to each attempt. If the last attempts time out, the error is that of
// the one before them, because it says why the call was repeated.
func (c *Conn) Invoke(ctx context.Context, method string, args, reply any, opts ...grpc.CallOption) error {
	if !telemetry.Traced(ctx) {
		return c.invoke(ctx, method, args, reply, opts...)
	}
	spec := c.plugin.Spec()
	ctx, span := telemetry.StartSpan(ctx, spec.Kind+" "+spec.Name+" "+method[strings.LastIndexByte(method, '/')+1:])
	err := c.invoke(metadata.AppendToOutgoingContext(ctx, telemetry.TraceHeader, telemetry.TraceParent(ctx)), method, args, reply, opts...)
	telemetry.EndSpan(span, err)
	return err
}

func (c *Conn) invoke(ctx context.Context, method string, args, reply any, opts ...grpc.CallOption) error {
	pause := backoff.Backoff{First: 20 * time.Millisecond, Last: 2 * time.Second}
	var result error
	for {
		err := c.try(ctx, method, args, reply, opts...)
		// gRPC may notice that ctx's deadline has passed before ctx does, so ctx.Err can't tell which timeout this is.
		if result == nil || status.Code(err) != codes.DeadlineExceeded {
			result = err
		}
		if !c.wait || !retryable(status.Code(err)) || pause.Wait(ctx) != nil {
			return result
		}
	}
}

func (c *Conn) try(ctx context.Context, method string, args, reply any, opts ...grpc.CallOption) error {
	target, err := c.plugin.route.acquire(ctx, c.wait)
	if err != nil || target == nil {
		return c.plugin.down(err)
	}
	defer c.plugin.route.release(target)
	if err := target.checkVersion(method); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, c.plugin.callTimeout())
	defer cancel()
	begin := time.Now()
	err = target.conn.Invoke(ctx, method, args, reply, opts...)
	c.plugin.metrics.observe(method, time.Since(begin), status.Code(err))
	return err
}

// NewStream opens a stream. The stream ends when the process that serves it ends or is replaced.
func (c *Conn) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	target, err := c.plugin.route.acquire(ctx, c.wait)
	if err != nil || target == nil {
		return nil, c.plugin.down(err)
	}
	defer c.plugin.route.release(target)
	if err := target.checkVersion(method); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	detach := context.AfterFunc(target.streams, cancel)
	stream, err := target.conn.NewStream(ctx, desc, method, opts...)
	if err != nil {
		detach()
		cancel()
		c.plugin.metrics.observe(method, 0, status.Code(err))
		return nil, err
	}
	// gRPC cancels the stream's context when the stream ends, for whatever reason.
	context.AfterFunc(stream.Context(), func() {
		detach()
		cancel()
	})
	return stream, nil
}

// down returns the error of calls while there is no process.
func (p *Plugin) down(err error) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err == nil && p.lastErr != nil {
		return fmt.Errorf("%w (%s): %w", ErrDown, p.machine.State(), p.lastErr)
	}
	if err != nil {
		return fmt.Errorf("%w (%s): %w", ErrDown, p.machine.State(), err)
	}
	return fmt.Errorf("%w (%s)", ErrDown, p.machine.State())
}

func retryable(code codes.Code) bool {
	switch code {
	case codes.Unavailable, codes.DeadlineExceeded, codes.Aborted:
		return true
	default:
		return false
	}
}

func (p *Plugin) callTimeout() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.spec.Timeout > 0 {
		return p.spec.Timeout
	}
	k, _ := kind.Find(p.spec.Kind)
	return k.Timeout
}

// ErrReloaded is why the context of a pin ends if a reload has waited too long for it.
var ErrReloaded = errors.New("interrupted by a reload of the plugin")

// Pin keeps the current process from being replaced until release is called, for a series of calls that only make sense together. Make them
// with the returned context. If the plugin is down, Pin waits for it until ctx ends.
//
// All other calls wait while a reload does. So after Options.PinTimeout, a reload ends the pin and cancels its context with ErrReloaded.
func (p *Plugin) Pin(ctx context.Context) (_ context.Context, release func()) {
	target, err := p.route.acquire(ctx, true)
	if err != nil {
		return ctx, func() {}
	}
	ctx, cancel := context.WithCancelCause(context.WithValue(ctx, p.route, target))
	end := sync.OnceFunc(func() { p.route.release(target) })
	stop := p.route.onUnpin(func() { cancel(ErrReloaded); end() })
	return ctx, func() { stop(); cancel(nil); end() }
}

// PID returns the ID of the plugin's process, or 0 if none runs.
func (p *Plugin) PID() int {
	if current, _ := p.running(); current != nil {
		return current.process.Load().PID()
	}
	return 0
}

// Down returns why no process of the plugin runs, or nil if one does.
func (p *Plugin) Down() error {
	if current, _ := p.running(); current != nil {
		return nil
	}
	return p.Wrap(p.down(nil))
}
