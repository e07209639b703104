package documentconv

import (
	"context"
	"errors"
	"io"

	"google.golang.org/grpc"

	"github.com/mezzo-cluster/mezzo/sdk/document"
	"github.com/mezzo-cluster/mezzo/sdk/proto/convert"
	"github.com/mezzo-cluster/mezzo/sdk/proto/handshake"
	documentv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/document/v1"
)

// partSize is how many bytes of document data go into one update message. The last document may push a message past
// this size, but never past the connection's message size limit.
const partSize = 1 << 20

// SendUpdate passes an update of any size to a plugin, and returns when the update is in effect.
func SendUpdate(ctx context.Context, conn grpc.ClientConnInterface, u document.Update, r document.Rights) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := documentv1.NewDocumentServiceClient(conn).Update(ctx)
	if err != nil {
		return err
	}
	for more := true; more; more = len(u.Put)+len(u.Removed) > 0 {
		err := stream.Send(takePart(&u, r))
		if errors.Is(err, io.EOF) {
			break // the plugin has ended the call, and CloseAndRecv says why
		}
		if err != nil {
			return err
		}
	}
	_, err = stream.CloseAndRecv()
	return err
}

// takePart removes one message's worth of changes from u, and returns that message.
func takePart(u *document.Update, r document.Rights) *documentv1.UpdateRequest {
	put := 0
	for size := 0; put < min(len(u.Put), handshake.MaxBatch) && size < partSize; put++ {
		size += len(u.Put[put].Data)
	}
	removed := min(len(u.Removed), handshake.MaxBatch)
	part := &documentv1.UpdateRequest{
		Complete: u.Complete, Rights: &documentv1.Rights{Leading: r.Leading, Entry: r.Entry},
		Put: convert.List(u.Put[:put], documentToProto), Removed: convert.List(u.Removed[:removed], keyToProto),
	}
	u.Put, u.Removed = u.Put[put:], u.Removed[removed:]
	return part
}

// ReceiveUpdate reads all parts of an update.
func ReceiveUpdate(stream documentv1.DocumentService_UpdateServer) (u document.Update, r document.Rights, err error) {
	for {
		part, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return u, r, nil
		}
		if err != nil {
			return document.Update{}, document.Rights{}, err
		}
		r = document.Rights{Leading: part.GetRights().GetLeading(), Entry: part.GetRights().GetEntry()}
		u.Complete = part.GetComplete()
		u.Put = append(u.Put, convert.List(part.GetPut(), documentFromProto)...)
		u.Removed = append(u.Removed, convert.List(part.GetRemoved(), keyFromProto)...)
	}
}
