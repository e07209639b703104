package serve

import (
	"context"
	"errors"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/proto/convert/allocatorconv"
	allocatorv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/allocator/v1"
)

// allocatorServer serves an Allocator. Only one Run is active at a time: a new one ends the one before it.
type allocatorServer struct {
	allocatorv1.UnimplementedAllocatorServiceServer
	allocatorv1.UnimplementedReportServiceServer
	allocator allocator.Allocator
	base      *base
	documents <-chan struct{} // says that the allocator's shared documents have changed; nil if it reads none

	mu      sync.Mutex
	current *session
}

// session is the active Run.
type session struct {
	cancel    context.CancelCauseFunc
	done      chan struct{}
	questions chan question
}

var errSuperseded = errors.New("another Run has started")

// Run implements allocatorv1.AllocatorServiceServer.
func (s *allocatorServer) Run(stream grpc.BidiStreamingServer[allocatorv1.RunRequest, allocatorv1.RunResponse]) error {
	ctx, cancel := context.WithCancelCause(stream.Context())
	defer cancel(nil)
	a := &session{cancel: cancel, done: make(chan struct{}), questions: make(chan question)}
	if err := s.begin(ctx, a); err != nil {
		return err
	}
	defer s.end(a)

	in, out, sent := make(chan received, 64), make(chan *outgoing, 64), make(chan struct{})
	// The receiver ends with the stream, which is after Run returns. It never touches the plugin.
	wire := allocatorconv.NewPluginStream(stream)
	go receive(ctx, wire, in)
	go func() {
		defer close(sent)
		if err := send(wire, out); err != nil {
			cancel(err)
		}
	}()
	l := &loop{allocator: s.allocator, in: in, out: out, questions: a.questions, documents: s.documents, log: s.base.log}
	err := l.run(ctx)
	close(out)
	select {
	case <-sent:
	case <-ctx.Done(): // the host may have stopped reading; the sender then ends with the stream
	}
	if cause := context.Cause(ctx); err == nil && cause != nil && !errors.Is(cause, context.Canceled) {
		return cause
	}
	return err
}

// begin waits for the last Run to end, and makes a the active one.
func (s *allocatorServer) begin(ctx context.Context, a *session) error {
	for {
		s.mu.Lock()
		before := s.current
		if before == nil {
			s.current = a
			s.mu.Unlock()
			return nil
		}
		s.mu.Unlock()
		before.cancel(status.Error(codes.Aborted, errSuperseded.Error()))
		select {
		case <-before.done:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (s *allocatorServer) end(a *session) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.current = nil
	close(a.done)
}

// received is a decoded message from the host, or the error that ended the stream.
type received struct {
	allocatorconv.Request
	err error
}

// receive decodes messages until the stream ends. The last element has the error, which is io.EOF if the host closed
// the stream.
func receive(ctx context.Context, stream *allocatorconv.PluginStream, in chan<- received) {
	defer close(in)
	for {
		m, err := stream.Recv()
		select {
		case in <- received{m, err}:
		case <-ctx.Done():
			return
		}
		if err != nil {
			return
		}
	}
}

// outgoing is a message to the host that isn't encoded yet. Exactly one field is set.
type outgoing struct {
	allocations []allocator.Allocation
	rescissions []allocator.Rescission
	notices     []allocator.Notice
	progress    *uint64
	lost        string // why the plugin needs a snapshot
}

// send encodes and sends messages until the channel is closed. After an error it discards them.
func send(stream *allocatorconv.PluginStream, out <-chan *outgoing) error {
	var failed error
	for o := range out {
		for more := true; more && failed == nil; more = len(o.allocations)+len(o.notices) > 0 {
			failed = stream.Send(o.encode())
		}
	}
	return failed
}

// encode returns the message. Allocations and notices that don't fit into it stay for the next one.
func (o *outgoing) encode() (f allocatorconv.Frame) {
	switch {
	case o.allocations != nil:
		f, o.allocations = allocatorconv.AllocationsFrame(o.allocations)
		return f
	case o.rescissions != nil:
		return allocatorconv.RescissionsFrame(o.rescissions)
	case o.notices != nil:
		f, o.notices = allocatorconv.NoticesFrame(o.notices)
		return f
	case o.progress != nil:
		return allocatorconv.ProgressFrame(*o.progress)
	default:
		return allocatorconv.SnapshotRequestFrame(o.lost)
	}
}

// clock returns the time that the loop passes to the plugin.
func clock() time.Time { return time.Now() }
