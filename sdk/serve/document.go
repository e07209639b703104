package serve

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/document"
	"github.com/mezzo-cluster/mezzo/sdk/proto/convert/documentconv"
	"github.com/mezzo-cluster/mezzo/sdk/proto/handshake"
	documentv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/document/v1"
)

// withDocuments adds support for shared documents if T is a document.Reader. Use both results: the wrapped constructor and the option.
func withDocuments[C, T any](construct Constructor[C, T]) (Constructor[C, T], Option) {
	var server *documentServer
	if implements[T, document.Reader]() {
		server = &documentServer{writes: make(chan write), changed: make(chan struct{}, 1)}
		server.rights.Store(&document.Rights{})
	}
	wrapped := func(ctx context.Context, h sdk.Host, config C) (T, error) {
		v, err := construct(ctx, h, config)
		if server != nil && err == nil {
			server.owner, server.reader = h.Instance, any(v).(document.Reader)
		}
		return v, err
	}
	return wrapped, func(d *definition) {
		if server != nil {
			d.documents = server
		}
	}
}

// documentServer serves a document.Reader. It's also the document.Writer that the plugin is given.
type documentServer struct {
	documentv1.UnimplementedDocumentServiceServer
	owner  string
	reader document.Reader

	updating sync.Mutex
	rights   atomic.Pointer[document.Rights]
	writes   chan write
	changed  chan struct{} // signaled after each update, without blocking
}

type write struct {
	message *documentv1.WritesResponse
	result  chan *documentv1.WritesRequest // buffered, so that sending the result never blocks
}

// Update implements documentv1.DocumentServiceServer.
func (s *documentServer) Update(stream documentv1.DocumentService_UpdateServer) error {
	u, rights, err := documentconv.ReceiveUpdate(stream)
	if err != nil {
		return err
	}
	s.updating.Lock()
	defer s.updating.Unlock()
	if !u.Empty() {
		if err := s.reader.UpdateDocuments(stream.Context(), u); err != nil {
			return err
		}
	}
	previous := s.rights.Swap(&rights)
	if author, ok := s.reader.(document.Author); ok && *previous != rights {
		author.UpdateRights(rights)
	}
	select {
	case s.changed <- struct{}{}:
	default:
	}
	return stream.SendAndClose(&documentv1.UpdateResponse{})
}

// Writes implements documentv1.DocumentServiceServer. It forwards the plugin's writes to the host, one at a time.
func (s *documentServer) Writes(stream documentv1.DocumentService_WritesServer) error {
	for {
		select {
		case <-stream.Context().Done():
			return status.Error(codes.Unavailable, "the stream has ended")
		case w := <-s.writes:
			result, err := exchange(stream, w.message)
			if err != nil {
				w.result <- documentconv.ResultToProto(0, fmt.Errorf("the host didn't say whether the documents were written: %w", err))
				return err
			}
			w.result <- result
		}
	}
}

func exchange(stream documentv1.DocumentService_WritesServer, message *documentv1.WritesResponse) (*documentv1.WritesRequest, error) {
	if err := stream.Send(message); err != nil {
		return nil, err
	}
	return stream.Recv()
}

// Write implements document.Writer. If the plugin has no rights, Write fails right away. Waiting for rights would hang
// a plugin that writes from its constructor or during its first update.
func (s *documentServer) Write(ctx context.Context, changes ...document.Change) (uint64, error) {
	rights := s.rights.Load()
	if *rights == (document.Rights{}) {
		return 0, fmt.Errorf("%w: it has no rights at the moment; wait for UpdateRights", document.ErrNotAllowed)
	}
	if err := rights.Check(s.owner, changes...); err != nil {
		return 0, err
	}
	// Copy the caller's data, because the message can outlive this call if ctx ends.
	w := write{message: proto.CloneOf(documentconv.WriteToProto(changes)), result: make(chan *documentv1.WritesRequest, 1)}
	if size := proto.Size(w.message); size > handshake.MaxMessage {
		return 0, fmt.Errorf("the changes have %d bytes, and the limit for one write is %d", size, handshake.MaxMessage)
	}
	select {
	case s.writes <- w:
	case <-ctx.Done():
		return 0, ctx.Err()
	}
	select {
	case result := <-w.result:
		return documentconv.ResultFromProto(result)
	case <-ctx.Done():
		return 0, ctx.Err()
	}
}

var _ document.Writer = (*documentServer)(nil)
