// Package leaser leases address blocks to the agents that request them. It's active only on the leading master.
//
// All its state is in the shared documents, so any master can take over. Every write also replaces the "cursor" document.
// So if a leader has missed an earlier write, its own write fails with a conflict, and no block is given away twice.
//
// The package imports the SDK, and the packages lease and clusternet.
package leaser

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"sync"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	"github.com/mezzo-cluster/mezzo/sdk/document"
)

const (
	// writeInterval is the pause between two writes. It batches requests, because each write is sent to all agents.
	writeInterval = 50 * time.Millisecond
	writeTimeout  = 30 * time.Second
)

// Leaser is the hook that leases address blocks to agents.
type Leaser struct {
	settings settings
	owner    string
	writer   document.Writer
	log      *slog.Logger
	wake     chan struct{}

	mu        sync.Mutex
	documents document.Set
	stop      context.CancelFunc // nil unless the master leads
}

var _ document.Author = (*Leaser)(nil)

// New returns a leaser, which stays idle until its master becomes the leader.
func New(_ context.Context, h sdk.Host, c Config) (*Leaser, error) {
	s, err := c.parse()
	if err != nil {
		return nil, err
	}
	return &Leaser{settings: s, owner: h.Instance, writer: h.Documents, log: h.Logger, wake: make(chan struct{}, 1)}, nil
}

// UpdateDocuments implements document.Reader.
func (l *Leaser) UpdateDocuments(_ context.Context, u document.Update) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.documents.Apply(u)
	select {
	case l.wake <- struct{}{}:
	default:
	}
	return nil
}

// UpdateRights implements document.Author.
func (l *Leaser) UpdateRights(r document.Rights) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.stop != nil {
		l.stop()
		l.stop = nil
	}
	if r.Leading {
		var ctx context.Context
		ctx, l.stop = context.WithCancel(context.Background())
		go l.lead(ctx)
	}
}

// lead answers requests until ctx ends.
func (l *Leaser) lead(ctx context.Context) {
	pause, logged := backoff.Backoff{First: writeInterval, Last: 5 * time.Second}, ""
	for ctx.Err() == nil {
		err := l.answer(ctx)
		if err == nil {
			pause.Reset()
			logged = ""
			select {
			case <-l.wake:
			case <-ctx.Done():
			}
			continue
		}
		if !errors.Is(err, document.ErrConflict) && ctx.Err() == nil && err.Error() != logged {
			logged = err.Error()
			l.log.Warn("could not write the leases; trying again", "error", err)
		}
		_ = pause.Wait(ctx)
	}
}

// answer writes the changed leases, if any. The write causes a document update, which makes the leaser call answer again.
func (l *Leaser) answer(ctx context.Context) error {
	l.mu.Lock()
	documents := maps.Clone(l.documents)
	l.mu.Unlock()
	r := newRound(l.settings, l.owner, documents)
	changes := r.plan()
	if len(changes) == 0 {
		return nil
	}
	limited, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	if _, err := l.writer.Write(limited, changes...); err != nil {
		return err
	}
	for _, problem := range r.newProblems() {
		l.log.Warn("the network has a problem", "problem", problem)
	}
	return backoff.Sleep(ctx, writeInterval)
}
