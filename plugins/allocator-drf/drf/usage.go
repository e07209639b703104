package drf

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/usage"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	"github.com/mezzo-cluster/mezzo/sdk/document"
)

const (
	// writeTick is how often the leader's plugin looks for usage to write, and writeTimeout is how long a write may take.
	writeTick, writeTimeout = 200 * time.Millisecond, 30 * time.Second
	// writeRetry is the longest pause after a write has failed.
	writeRetry = 5 * time.Second
)

var (
	_ allocator.Accountant = (*Allocator)(nil)
	_ document.Author      = (*Allocator)(nil)
)

// accounting guards the recorder, which is shared by the allocator's methods, document updates, and the writing goroutine.
type accounting struct {
	// writer is nil in a simulation, which calls UsageChanges instead.
	writer document.Writer
	log    *slog.Logger
	stop   context.CancelFunc // nil unless the goroutine runs

	mu       sync.Mutex
	recorder *usage.Recorder // nil unless usage is recorded
}

func newRecorder(c Config, owner string) *usage.Recorder {
	if !c.RecordUsage {
		return nil
	}
	return usage.NewRecorder(usage.Options{Owner: cmp.Or(owner, "drf"), PolicyInterval: c.UsagePolicyInterval, Prices: c.Prices, Currency: c.Currency})
}

// record calls the given function with the recorder locked. It does nothing if usage isn't recorded.
func (a *Allocator) record(use func(*usage.Recorder)) {
	if a.accounting.recorder != nil {
		a.accounting.mu.Lock()
		defer a.accounting.mu.Unlock()
		use(a.accounting.recorder)
	}
}

// Usage implements allocator.Accountant.
func (a *Allocator) Usage(q allocator.UsageRequest) (u allocator.Usage, err error) {
	err = fmt.Errorf(`%w; set record_usage = true in the config block of its plugin, on all masters`, allocator.ErrNoUsage)
	a.record(func(r *usage.Recorder) { u, err = r.Usage(q) })
	return u, err
}

// UsageChanges returns the changes that are due to be written to the shared documents, or nil. An allocator created by
// New writes them itself. A simulator must call UsageChanges about once a second, write the changes atomically, and
// pass them to UpdateDocuments. In a simulation, the documents' owner is "drf".
func (a *Allocator) UsageChanges(now time.Time) (changes []document.Change, err error) {
	// If recording is off, delete the monthly totals. They would never be reset, so a used-up budget would stay used up forever.
	if d := a.documents.get(document.MonthlyUsage); !a.config.RecordUsage && d.Version != 0 {
		return []document.Change{{Key: d.Key, Replaces: d.Version, Delete: true}}, nil
	}
	a.record(func(r *usage.Recorder) { changes, err = r.Changes(now) })
	return changes, err
}

// UpdateRights implements document.Author.
func (a *Allocator) UpdateRights(r document.Rights) {
	if a.accounting.stop != nil {
		a.accounting.stop()
		a.accounting.stop = nil
	}
	if !r.Leading {
		return
	}
	a.record((*usage.Recorder).TakeOver)
	if a.accounting.writer != nil && (a.config.RecordUsage || a.documents.get(document.MonthlyUsage).Version != 0) {
		var ctx context.Context
		ctx, a.accounting.stop = context.WithCancel(context.Background())
		go a.keepWriting(ctx)
	}
}

func (a *Allocator) keepWriting(ctx context.Context) {
	pause, logged := backoff.Backoff{First: writeTick, Last: writeRetry}, ""
	for pause.Wait(ctx) == nil {
		switch err := a.writeUsage(ctx); {
		case err == nil || errors.Is(err, document.ErrConflict): // after a conflict, the newer documents will arrive soon
			pause.Reset()
			logged = ""
		case ctx.Err() == nil && err.Error() != logged:
			logged = err.Error()
			a.accounting.log.Warn("could not store the usage; trying again", "error", err)
		}
	}
}

func (a *Allocator) writeUsage(ctx context.Context) error {
	changes, err := a.UsageChanges(time.Now())
	if len(changes) == 0 {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	_, err = a.accounting.writer.Write(ctx, changes...)
	return err
}

const pastInterval = time.Minute

// followUsage is called before each allocation. By then, the master has sent its whole snapshot of the cluster, so
// followUsage tells the recorder that the snapshot is complete. It also periodically updates each role's average past usage.
func (a *Allocator) followUsage(now time.Time) {
	var byRole map[string]map[string]float64
	a.record(func(r *usage.Recorder) {
		r.SnapshotComplete()
		if a.config.UsageHalfLife > 0 && now.Sub(a.cluster.Tree.Past.At).Abs() >= pastInterval {
			byRole = r.PastUse(now, a.config.UsageHalfLife)
		}
	})
	if byRole != nil {
		a.cluster.Tree.SetPast(now, a.cluster.Names, byRole)
	}
}

var _ document.Reader = (*Allocator)(nil)

// documents are the plugin's shared documents. They arrive while the allocator's other methods may be running, and a Reset keeps them.
type documents struct {
	mu     sync.Mutex
	byName map[string]document.Document
}

// UpdateDocuments implements document.Reader. It may be called at any time.
func (a *Allocator) UpdateDocuments(_ context.Context, u document.Update) error {
	a.record(func(r *usage.Recorder) { r.UpdateDocuments(u) })
	d := &a.documents
	d.mu.Lock()
	defer d.mu.Unlock()
	if u.Complete || d.byName == nil {
		d.byName = map[string]document.Document{}
	}
	for _, key := range u.Removed {
		delete(d.byName, key.Name)
	}
	for _, one := range u.Put {
		d.byName[one.Name] = one
	}
	return nil
}

// get returns the latest version of a document. Its Version is 0 if it doesn't exist.
func (d *documents) get(name string) document.Document {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.byName[name]
}
