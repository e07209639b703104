package plugintest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/mezzo-cluster/mezzo/sdk/document"
	"github.com/mezzo-cluster/mezzo/sdk/proto/convert/documentconv"
	"github.com/mezzo-cluster/mezzo/sdk/proto/handshake"
	documentv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/document/v1"
	pluginv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/plugin/v1"
)

// Owner is the plugin's name during the checks. It's also the Key.Owner of the plugin's shared documents.
const Owner = "kit"

// documentChecks returns the checks for DocumentService. They're skipped if the plugin doesn't serve it.
func documentChecks() []check {
	const read = "docs/reference/wire.md#shared-documents"
	return []check{
		{
			name: "documents: updates", run: checkUpdates, read: read,
			says: "An update can have several messages, and more than 16 MiB in all. The plugin ignores documents whose names it doesn't " +
				"know, and the removal of documents that it doesn't have. Versions can go back.",
		},
		{
			name: "documents: writes", run: checkWrites, read: read,
			says: "The plugin writes only valid changes that its rights allow, and keeps running if a write fails. Drain ends Writes with " +
				"UNAVAILABLE.",
		},
	}
}

func (p *plugin) readsDocuments() bool {
	return slices.Contains(p.describe().GetServices(), documentv1.DocumentService_ServiceDesc.ServiceName)
}

// reader starts a plugin without configuring it. It skips the check if the plugin doesn't read documents.
func (b *bench) reader() *plugin {
	p := b.launch()
	if !p.readsDocuments() {
		b.skip("the plugin doesn't serve DocumentService, which is optional")
	}
	return p
}

// update sends the plugin an update, and fails the check if the plugin rejects it.
func (p *plugin) update(what string, u document.Update, r document.Rights) {
	ctx, cancel := p.bench.call()
	defer cancel()
	if err := documentconv.SendUpdate(ctx, p.conn, u, r); err != nil {
		p.bench.fatalf("Update with %s: %v", what, err)
	}
}

// works fails the check if the plugin no longer answers calls to its main service.
func (p *plugin) works(after string) {
	p.stillAlive(after)
	ctx, cancel := p.bench.call()
	defer cancel()
	// Some kinds of plugins refuse calls until Recover is called, so a refusal counts as an answer.
	if err := p.bench.probe(ctx, p.conn); err != nil && !final(err) {
		p.bench.fatalf("after %s, a call to the kind's service returns %v", after, err)
	}
}

// unknownDocuments returns documents that mean nothing to a plugin.
func unknownDocuments(count, size int, version uint64) (documents []document.Document) {
	data := make([]byte, size)
	for i := range count {
		key := document.Key{Owner: Owner, Name: fmt.Sprintf("kit-unknown/%d-%d", size, i)}
		documents = append(documents, document.Document{Key: key, Version: version, Audience: document.Cluster, Data: data})
	}
	return documents
}

func checkUpdates(b *bench) {
	p := b.reader()
	p.configure(b.dataDir())
	large := unknownDocuments(handshake.MaxMessage/document.MaxSize+1, document.MaxSize, 7)
	for _, step := range []struct {
		what   string
		update document.Update
	}{
		{"a document whose name it doesn't know", document.Update{Put: unknownDocuments(1, 1, 5)}},
		{"an earlier version of a document", document.Update{Put: unknownDocuments(1, 1, 2)}},
		{"5,000 empty documents", document.Update{Put: unknownDocuments(5000, 0, 6)}},
		{"the removal of a document that it doesn't have", document.Update{Removed: []document.Key{large[0].Key}}},
		{"more than a message holds", document.Update{Complete: true, Put: slices.Concat(b.Documents, large)}},
		{"no documents", document.Update{Complete: true}},
	} {
		p.update(step.what, step.update, document.Rights{})
		p.works("an update with " + step.what)
	}
}

// writeTime is how long the kit waits for writes after it has changed a plugin's rights.
const writeTime = 300 * time.Millisecond

// writes is an open stream of the DocumentService.Writes RPC.
type writes struct {
	stream   documentv1.DocumentService_WritesClient
	received chan *documentv1.WritesResponse
	ended    chan error
}

func (p *plugin) openWrites() writes {
	ctx, cancel := context.WithCancel(p.bench.ctx)
	p.bench.onEnd(cancel)
	stream, err := documentv1.NewDocumentServiceClient(p.conn).Writes(ctx)
	if err != nil {
		p.bench.fatalf("open Writes: %v", err)
	}
	w := writes{stream: stream, received: make(chan *documentv1.WritesResponse), ended: make(chan error, 1)}
	go func() {
		for {
			message, err := stream.Recv()
			if err != nil {
				w.ended <- err
				return
			}
			select {
			case w.received <- message:
			case <-ctx.Done():
				return
			}
		}
	}()
	return w
}

// fail answers every write with the given error, for the given duration. It also reports any write that the given
// rights don't allow. If the stream ends early, fail returns the stream's error.
func (w writes) fail(b *bench, rights document.Rights, answer error, within time.Duration) error {
	for over := time.After(within); ; {
		select {
		case message := <-w.received:
			if err := rights.Check(Owner, documentconv.WriteFromProto(message)...); err != nil {
				b.errorf("a write with the rights %+v: %v", rights, err)
			}
			_ = w.stream.Send(documentconv.ResultToProto(0, answer)) // Recv reports a broken stream
		case err := <-w.ended:
			return err
		case <-over:
			return nil
		}
	}
}

func checkWrites(b *bench) {
	p := b.reader()
	p.configure(b.dataDir())
	w := p.openWrites()
	// Each step only adds rights, so a write that's in flight during an update is still allowed.
	onAgent := document.Rights{Entry: document.AgentEntry("kit-agent")}
	all := document.Rights{Leading: true, Entry: onAgent.Entry}
	for _, rights := range []document.Rights{{}, onAgent, all} {
		p.update("new rights", document.Update{}, rights)
		switch err := w.fail(b, rights, document.ErrConflict, writeTime); {
		case unable(err):
			b.skip("the plugin doesn't implement Writes")
		case err != nil:
			p.stillAlive("a conflict")
			b.fatalf("Writes ended before Drain: %v", err)
		}
	}
	p.works("failed writes")
	ctx, cancel := b.call()
	defer cancel()
	go func() { _, _ = p.Drain(ctx, &pluginv1.DrainRequest{}) }() // a separate check tests Drain's response
	if err := w.fail(b, all, errors.New("no leader"), b.Timeout); status.Code(err) != codes.Unavailable {
		b.errorf("after Drain, Writes is still open or has ended with %v, want UNAVAILABLE", err)
	}
}
