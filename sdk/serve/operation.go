package serve

import (
	"context"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/sdk"
)

const (
	maxOperations     = 4096
	maxOperationBytes = 16 << 20
	maxOperationID    = 128
)

// operations remembers the answers to operations. A repeated call joins the work if it's still running, and gets the
// first answer otherwise. Errors that may pass aren't remembered. The oldest answers are forgotten first.
type operations struct {
	mu    sync.Mutex
	all   map[string]*operation
	order []string // keys of the operations that have ended, the oldest first
	bytes int
}

// operation is work that a host has requested. It continues when the call that started it ends, because a host whose
// deadline has passed calls again. It's canceled when no call has waited for it for a while, or when it's abandoned and
// no call waits for it.
type operation struct {
	// ctx is the work's own.
	ctx    context.Context //nolint:containedctx // the work outlives the call whose context this would be
	cancel context.CancelFunc
	done   chan struct{} // closed when resp and err are set
	resp   proto.Message
	err    error

	mu          sync.Mutex
	calls       []context.Context // contexts of the calls that wait for it
	abandoned   bool              // the host won't call again
	cancelTimer *time.Timer       // cancels the work; set while no call waits for it
}

// repeatTimeout is how long work continues while no call waits for it. Hosts repeat a call within two seconds.
const repeatTimeout = 5 * time.Second

func newOperations() *operations { return &operations{all: map[string]*operation{}} }

// once runs do, unless the operation with this method and ID is running or has run. In that case it waits for the
// answer and returns it.
func once[R proto.Message](ctx context.Context, o *operations, method, id string, do func(*operation) (R, error)) (R, error) {
	var none R
	if id == "" || len(id) > maxOperationID {
		return none, status.Errorf(codes.InvalidArgument, "operation_id has %d bytes, want 1 to %d", len(id), maxOperationID)
	}
	key := method + " " + id
	for {
		op, first := o.begin(ctx, key)
		leave := op.join(ctx)
		if first {
			defer leave()
			return runOperation(o, key, op, do)
		}
		select {
		case <-op.done:
			leave()
		case <-ctx.Done():
			leave()
			return none, ctx.Err()
		}
		if remembered(op.err) {
			resp, _ := op.resp.(R)
			return resp, op.err
		}
	}
}

// join adds a call that waits for the operation, until ctx ends or leave is called.
func (op *operation) join(ctx context.Context) (leave func()) {
	op.mu.Lock()
	defer op.mu.Unlock()
	op.calls = append(op.calls, ctx)
	if op.cancelTimer != nil {
		op.cancelTimer.Stop()
		op.cancelTimer = nil
	}
	once := sync.OnceFunc(func() { op.left(ctx) })
	stop := context.AfterFunc(ctx, once)
	return func() {
		stop()
		once()
	}
}

// wanted reports whether a call waits for the operation.
func (op *operation) wanted() bool {
	op.mu.Lock()
	defer op.mu.Unlock()
	return slices.ContainsFunc(op.calls, func(call context.Context) bool { return call.Err() == nil })
}

func (op *operation) left(call context.Context) {
	op.mu.Lock()
	defer op.mu.Unlock()
	i := slices.Index(op.calls, call)
	op.calls = slices.Delete(op.calls, i, i+1)
	select {
	case <-op.done:
		return
	default:
	}
	switch {
	case len(op.calls) > 0:
	case op.abandoned:
		op.cancel()
	default:
		op.cancelTimer = time.AfterFunc(repeatTimeout, op.cancel)
	}
}

// abandon marks the operation as one that the host won't repeat. It's canceled as soon as no call waits for it.
func (op *operation) abandon() {
	op.mu.Lock()
	defer op.mu.Unlock()
	op.abandoned = true
	if len(op.calls) == 0 {
		op.cancel()
	}
}

// remembered reports whether a repeated call gets the same answer.
func remembered(err error) bool {
	code := sdk.CodeOf(err)
	return err == nil || (code.Final() && code != sdk.Unknown)
}

func (o *operations) begin(ctx context.Context, key string) (op *operation, first bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if op, found := o.all[key]; found {
		return op, false
	}
	op = &operation{done: make(chan struct{})}
	op.ctx, op.cancel = context.WithCancel(context.WithoutCancel(ctx))
	o.all[key] = op
	return op, true
}

func runOperation[R proto.Message](o *operations, key string, op *operation, do func(*operation) (R, error)) (R, error) {
	op.err = sdk.Errorf(sdk.Unknown, "the operation panicked")
	defer o.end(key, op) // also when do panics
	defer op.cancel()
	resp, err := do(op)
	op.err = err
	if err == nil {
		op.resp = resp
	}
	return resp, err
}

func (o *operations) end(key string, op *operation) {
	o.mu.Lock()
	defer o.mu.Unlock()
	defer close(op.done)
	if !remembered(op.err) {
		delete(o.all, key)
		return
	}
	// Keep only the answer. The context holds on to the whole gRPC stream, which takes several KB.
	o.all[key] = &operation{done: op.done, resp: op.resp, err: op.err}
	o.order = append(o.order, key)
	o.bytes += op.size()
	for len(o.order) > maxOperations || (o.bytes > maxOperationBytes && len(o.order) > 1) {
		o.bytes -= o.all[o.order[0]].size()
		delete(o.all, o.order[0])
		o.order = o.order[1:]
	}
}

func (op *operation) size() int {
	if op.resp == nil {
		return 0
	}
	return proto.Size(op.resp)
}
