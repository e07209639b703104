package opa

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/open-policy-agent/opa/v1/ast"

	"github.com/mezzo-cluster/mezzo/plugins/authorizer-opa/bundles"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
)

// startBundle loads the newest bundle, or else the last good one. The function that it returns looks for newer ones.
func (a *Authorizer) startBundle(ctx context.Context, h sdk.Host) (follow func(context.Context), _ error) {
	source, err := bundles.New(*a.config.Bundle, h.DataDir)
	if err != nil {
		return nil, err
	}
	a.newest = a.newestBundle(source)
	p, problem := a.newest(ctx)
	if problem != nil {
		kept, err := source.Kept()
		if err == nil {
			p, err = a.compileBundle(ctx, kept)
		}
		if err != nil {
			return nil, sdk.ConfigError(problem, "bundle")
		}
		h.Warn(fmt.Errorf("using the last good bundle: %w", problem), "bundle")
	}
	a.local = candidate{policy: p, problem: problem}
	return func(ctx context.Context) {
		for backoff.Sleep(ctx, a.config.Bundle.Interval) == nil {
			a.reload(ctx)
		}
	}, nil
}

func (a *Authorizer) newestBundle(source *bundles.Source) func(context.Context) (*policy, error) {
	var last *policy
	etag := "" // of the last bundle that compiled
	return func(ctx context.Context) (*policy, error) {
		b, err := source.Read(ctx, etag)
		if errors.Is(err, bundles.ErrUnchanged) {
			return last, nil
		}
		if err != nil {
			return nil, err
		}
		p, err := a.compileBundle(ctx, b)
		if err != nil {
			return nil, err
		}
		if last, etag = p, b.ETag; p != a.current.Load() {
			if err := source.Keep(b); err != nil {
				a.log.Warn("bundle not saved for the next start", "error", err)
			}
		}
		return p, nil
	}
}

// compileBundle returns the active policy if the bundle has the same content. The revision has a hash of that, because
// people forget to change the one in the manifest.
func (a *Authorizer) compileBundle(ctx context.Context, b *bundles.Bundle) (*policy, error) {
	modules, sources := map[string]*ast.Module{}, map[string][]byte{}
	for _, m := range b.Modules {
		if !strings.HasSuffix(m.Path, testSuffix) {
			modules[m.Path], sources[m.Path] = m.Parsed, m.Raw
		}
	}
	sum := sha256.New()
	if err := json.NewEncoder(sum).Encode([]any{sources, b.Data}); err != nil {
		return nil, fmt.Errorf("read policy data: %w", err)
	}
	revision := strings.TrimPrefix(fmt.Sprintf("%.64s-%.8x", b.Manifest.Revision, sum.Sum(nil)), "-")
	if p := a.current.Load(); p != nil && p.revision == revision {
		return p, nil
	}
	p := &policy{revision: revision, loaded: time.Now(), entry: a.config.Package, data: b.Data}
	return p, p.compile(ctx, modules)
}
