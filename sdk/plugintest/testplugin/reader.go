package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"google.golang.org/grpc"

	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
	"github.com/mezzo-cluster/mezzo/sdk/document"
	"github.com/mezzo-cluster/mezzo/sdk/proto/convert/documentconv"
	documentv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/document/v1"
	"github.com/mezzo-cluster/mezzo/sdk/serve"
)

// reader reads and writes shared documents, and logs events to the file "journal" in its data folder. When it gets new
// rights, it creates the agent's entry, or the document "leader" if it runs on a master. A document named "poison"
// makes an update fail. A document named "orders" holds a JSON list of changes for the reader to write.
type reader struct {
	mode string
	host sdk.Host

	mu        sync.Mutex
	documents document.Set
}

// serveReader serves a plugin that has a reader. It doesn't return.
func serveReader(kind, mode string) {
	switch kind {
	case "allocator":
		serve.Allocator("test", version, func(_ context.Context, h sdk.Host, c Config) (readingAllocator, error) {
			return readingAllocator{&testAllocator{config: c}, newReader(mode, h)}, nil
		})
	case "isolator":
		serve.Isolator("test", version, func(ctx context.Context, h sdk.Host, c Config) (readingIsolator, error) {
			i, err := newIsolator("good")(ctx, h, c)
			return readingIsolator{i, newReader(mode, h)}, err
		})
	case "hook":
		serve.Hook("test", version, func(_ context.Context, h sdk.Host, _ Config) (*reader, error) { return newReader(mode, h), nil })
	default:
		serve.Authorizer("test", version, func(_ context.Context, h sdk.Host, c Config) (readingAuthorizer, error) {
			return readingAuthorizer{&testAuthorizer{config: c}, newReader(mode, h)}, nil
		})
	}
}

type readingAllocator struct {
	*testAllocator
	*reader
}

type readingIsolator struct {
	*testIsolator
	*reader
}

type readingAuthorizer struct {
	*testAuthorizer
	*reader
}

// Authorize reports a summary of the plugin's documents as the answer's revision.
func (a readingAuthorizer) Authorize(ctx context.Context, r authorizer.Request) (authorizer.Answer, error) {
	answer, err := a.testAuthorizer.Authorize(ctx, r)
	answer.Revision = a.summary()
	return answer, err
}

func newReader(mode string, h sdk.Host) *reader {
	r := &reader{mode: mode, host: h}
	r.note("host has documents: %v", h.Documents != nil)
	return r
}

// summary lists the documents as OWNER/NAME@VERSION:SIZE.
func (r *reader) summary() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.documents == nil {
		return "no update"
	}
	var all []string
	for key, d := range r.documents {
		all = append(all, fmt.Sprintf("%s@%d:%d", key, d.Version, len(d.Data)))
	}
	slices.Sort(all)
	return fmt.Sprint(all)
}

func (r *reader) UpdateDocuments(ctx context.Context, u document.Update) error {
	for _, d := range u.Put {
		switch {
		case d.Name == "poison":
			return errors.New("poisoned")
		case r.mode == "picky" && strings.Contains(d.Name, "unknown"):
			return fmt.Errorf("unexpected document %s", d.Key)
		case d.Name == "orders" && !u.Complete:
			var changes []document.Change
			if err := json.Unmarshal(d.Data, &changes); err != nil {
				return err
			}
			go r.write(context.WithoutCancel(ctx), changes...)
		}
	}
	r.mu.Lock()
	r.documents.Apply(u)
	r.mu.Unlock()
	r.note("update of %d: %.300s", len(u.Put)+len(u.Removed), r.summary())
	return nil
}

func (r *reader) UpdateRights(rights document.Rights) {
	r.note("rights: %+v", rights)
	key := document.Key{Owner: r.host.Instance, Name: rights.Entry}
	if rights.Entry == "" {
		key.Name = "leader"
	}
	if rights != (document.Rights{}) {
		go r.write(context.Background(), document.Change{Key: key, Audience: document.Cluster, Data: []byte("hello")})
	}
}

func (r *reader) write(ctx context.Context, changes ...document.Change) {
	_, err := r.host.Documents.Write(ctx, changes...)
	r.note("wrote %s: conflict %v, not allowed %v, error %v", changes[0].Key,
		errors.Is(err, document.ErrConflict), errors.Is(err, document.ErrNotAllowed), err)
}

func (r *reader) note(format string, args ...any) {
	f, err := os.OpenFile(filepath.Join(r.host.DataDir, "journal"), os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		r.host.Logger.Error("journal not written", "error", err)
		return
	}
	defer f.Close()
	fmt.Fprintf(f, format+"\n", args...)
}

// trespasser bypasses package serve so that it can ignore its rights. After each update, it tries to write other
// owners' documents, and prints the results.
type trespasser struct {
	documentv1.UnimplementedDocumentServiceServer
	updated chan struct{}
}

func serveTrespasser(kind string) {
	(&rawPlugin{
		kind: kind, service: "mezzo.authorizer.v1.AuthorizerService", more: []string{documentv1.DocumentService_ServiceDesc.ServiceName},
		add: func(s *grpc.Server) {
			documentv1.RegisterDocumentServiceServer(s, trespasser{updated: make(chan struct{}, 100)})
		},
	}).serve()
}

func (t trespasser) Update(stream documentv1.DocumentService_UpdateServer) error {
	if _, _, err := documentconv.ReceiveUpdate(stream); err != nil {
		return err
	}
	t.updated <- struct{}{}
	return stream.SendAndClose(&documentv1.UpdateResponse{})
}

func (t trespasser) Writes(stream documentv1.DocumentService_WritesServer) error {
	for range t.updated {
		for _, key := range []document.Key{document.Teams(), {Owner: "other", Name: "x"}, {Owner: "test", Name: "agents/other"}} {
			if err := stream.Send(documentconv.WriteToProto([]document.Change{{Key: key, Audience: document.Cluster}})); err != nil {
				return err
			}
			result, err := stream.Recv()
			if err != nil {
				return err
			}
			fmt.Fprintf(os.Stderr, "%s %s: %s\n", key, result.GetOutcome(), result.GetMessage())
		}
	}
	return nil
}
