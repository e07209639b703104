package opa

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing/fstest"
	"time"

	"github.com/open-policy-agent/opa/v1/loader"

	"github.com/mezzo-cluster/mezzo/internal/cluster/policyset"
	"github.com/mezzo-cluster/mezzo/sdk/document"
)

var _ document.Author = (*Authorizer)(nil)

// errNotPushed is reported while an authorizer is waiting for its first shared policies.
var errNotPushed = errors.New("no shared policies have arrived from the masters yet; they arrive once this machine has joined its cluster. " +
	"Only if that cluster has never had any, run `mezzo policy push --recover /etc/mezzo/master.hcl FOLDER` on a master's machine")

// takesPushes reports whether pushed policies apply. They never replace a bundle, because a push would bypass the bundle's signature.
func (c Config) takesPushes() bool { return c.Shared && c.Bundle == nil }

// UpdateDocuments implements document.Reader.
func (a *Authorizer) UpdateDocuments(ctx context.Context, u document.Update) error {
	a.switching.Lock()
	defer a.switching.Unlock()
	key := document.Key{Owner: a.name, Name: policyset.Document}
	before := a.documents[key]
	a.documents.Apply(u)
	close(a.arrived)
	a.arrived = make(chan struct{})
	switch now := a.documents[key]; {
	case now.Version == 0 || !a.config.takesPushes():
		a.pushed = nil
	case a.toolsOnly:
		return a.unpack(now.Data)
	case now.Revision() != before.Revision():
		if a.pushed == nil {
			a.pushed = &candidate{policy: a.current.Load()} // the current policy stays active if the first push is rejected
		}
		a.pushed.offer(compilePushed(ctx, now.Data, a.config.Package))
	}
	if !a.toolsOnly {
		a.activate(ctx)
	}
	return ctx.Err() // an update that was cut short must be repeated
}

// unpack writes pushed policies to a folder, because the policy tools need files. The tools then use that folder, not the configured one.
func (a *Authorizer) unpack(data []byte) error {
	set, err := policyset.Decode(data)
	if err != nil {
		return err
	}
	folder := filepath.Join(a.dataDir, policyset.ToolsFolder)
	a.unpacked.Store(&folder)
	return errors.Join(os.RemoveAll(folder), set.Write(folder))
}

// withSharedData returns a policy with the latest teams and usage from the host.
func (a *Authorizer) withSharedData(ctx context.Context, p *policy) (*policy, error) {
	a.switching.Lock()
	t, err := a.sharedData(p)
	a.switching.Unlock()
	if err != nil {
		return nil, err
	}
	return p.withTeams(ctx, t)
}

func compilePushed(ctx context.Context, data []byte, entry string) (*policy, error) {
	set, err := policyset.Decode(data)
	if err != nil {
		return nil, err
	}
	folder := fstest.MapFS{}
	for name, content := range set {
		folder[name] = &fstest.MapFile{Data: []byte(content)}
	}
	files, err := loader.NewFileLoader().WithFS(folder).Filtered([]string{"."}, ignored)
	if err != nil {
		return nil, fmt.Errorf("read policies: %w", err)
	}
	p := &policy{revision: set.Revision(), loaded: time.Now(), entry: entry, data: files.Documents}
	if err := p.compile(ctx, files.ParsedModules()); err != nil {
		return nil, err
	}
	return p, nil
}
