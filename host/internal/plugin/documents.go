package plugin

import (
	"context"
	"fmt"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/sdk/document"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
	"github.com/mezzo-cluster/mezzo/sdk/proto/convert/documentconv"
	"github.com/mezzo-cluster/mezzo/sdk/proto/kind"
	documentv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/document/v1"
)

// documentFeed sends the shared documents to one plugin process, and performs its writes. It's nil if the process doesn't use documents.
type documentFeed struct {
	options Options
	process *instance
	owner   string
	kind    kind.Kind

	// mark and rights record the documents and rights that the process has received so far. Only one goroutine uses them at a time.
	mark   replica.Mark
	rights document.Rights
}

func newDocumentFeed(o Options, s Spec, i *instance) *documentFeed {
	if s.Name == document.Host || !slices.Contains(i.description.Services, documentService) {
		return nil
	}
	k, _ := kind.Find(s.Kind)
	return &documentFeed{options: o, process: i, owner: s.Name, kind: k}
}

// catchUp sends the documents to a new process before that process takes over. It grants no write rights yet, because
// the old process may still be writing.
func (f *documentFeed) catchUp(ctx context.Context) error {
	if f == nil {
		return nil
	}
	if _, err := f.update(ctx, document.Rights{}); err != nil {
		return fmt.Errorf("pass the shared documents: %w%s", plain(err), f.process.output.lastLines())
	}
	return nil
}

// update sends any changed documents and rights to the process. The returned channel is closed when a document next changes.
func (f *documentFeed) update(ctx context.Context, rights document.Rights) (<-chan struct{}, error) {
	u, mark, changed := f.options.Documents.Since(f.mark, f.reads)
	if !f.kind.Master {
		u = forAgents(u)
	}
	if !u.Empty() || rights != f.rights {
		ctx, cancel := context.WithTimeout(ctx, f.options.StartTimeout)
		defer cancel()
		if err := documentconv.SendUpdate(ctx, f.process.conn, u, rights); err != nil {
			return nil, err
		}
	}
	f.mark, f.rights = mark, rights
	return changed, nil
}

func (f *documentFeed) reads(key document.Key) bool {
	if key == document.MasterAddresses() {
		return slices.Contains(f.process.description.Capabilities, string(isolator.CanDiscover))
	}
	return key.Owner == f.owner || f.kind.Name == kind.Authorizer && (key == document.Teams() || key.Name == document.MonthlyUsage)
}

// forAgents filters out the documents that are only for masters. An agent's replica has such documents only if a master uses it too.
func forAgents(u document.Update) document.Update {
	visible := document.Update{Complete: u.Complete, Removed: u.Removed}
	for _, d := range u.Put {
		switch {
		case d.Audience == document.Cluster:
			visible.Put = append(visible.Put, d)
		case !u.Complete: // the document may have been visible before, so the plugin must delete its copy
			visible.Removed = append(visible.Removed, d.Key)
		}
	}
	return visible
}

// follow keeps the current process up to date until it ends or is replaced. It returns an error if the process has missed an update.
func (f *documentFeed) follow(ctx context.Context) error {
	for {
		newRights := f.options.sharing.next()
		newDocuments, err := f.update(ctx, f.options.sharing.rightsOf(f.kind))
		if err != nil {
			return err
		}
		select {
		case <-newRights:
		case <-newDocuments:
		case <-ctx.Done():
			return nil
		}
	}
}

// serveWrites opens a stream to the plugin, and performs the writes that the plugin requests, in order, until the stream ends.
func (f *documentFeed) serveWrites(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := documentv1.NewDocumentServiceClient(f.process.conn).Writes(ctx)
	for err == nil {
		var message *documentv1.WritesResponse
		if message, err = stream.Recv(); err == nil {
			err = stream.Send(documentconv.ResultToProto(f.write(ctx, documentconv.WriteFromProto(message))))
		}
	}
	return err
}

func (f *documentFeed) write(ctx context.Context, changes []document.Change) (uint64, error) {
	rights := f.options.sharing.rightsOf(f.kind)
	if err := rights.Check(f.owner, changes...); err != nil {
		return 0, err
	}
	ctx, cancel := context.WithTimeout(ctx, f.options.StartTimeout)
	defer cancel()
	if w := f.options.sharing.entries.Load(); w != nil && !rights.Leading {
		return (*w).Write(ctx, changes...)
	}
	return f.options.Documents.Write(ctx, changes...)
}

// share sends document updates to a plugin process and performs its writes, until the process ends or is replaced. If
// the process misses an update, share kills it, so that it doesn't keep running with outdated documents.
func (p *Plugin) share(i *instance) {
	go func() {
		_ = Follow(i.streams, func() (bool, error) { // returns when the process ends, or if the plugin doesn't implement writes
			err := i.documents.serveWrites(i.streams)
			return status.Code(err) == codes.Unimplemented, err
		})
	}()
	err := i.documents.follow(i.streams)
	if current, _ := p.running(); err == nil || current != i || i.streams.Err() != nil {
		return
	}
	p.route.drop(i)
	if status.Code(err) == codes.Unavailable && i.exitedWithin(p.options.StopTimeout) {
		return // the process was exiting anyway
	}
	p.logger.Error("plugin didn't accept its shared documents; killing it", "error", plain(err).Error())
	i.kill()
}
