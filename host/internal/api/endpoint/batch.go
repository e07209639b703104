package endpoint

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"io"
	"maps"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/auth"
)

const (
	// maxBatchWait is how long requests wait for an identical earlier one, whose client may be slow.
	maxBatchWait = 100 * time.Millisecond
	// maxShared limits the memory of all shared responses, in bytes.
	maxShared = 32 << 20
)

// Batches computes identical reads once. Those that arrive while one is in progress form a batch, which shares a response.
// It's computed after the last has arrived, so nobody gets an old state or old permissions. The zero value is ready for use.
type Batches struct {
	// Hits counts the responses that didn't have to be computed.
	Hits atomic.Int64
	// Budget is charged for the shared responses. It may be nil.
	Budget *Budget

	used   atomic.Int64 // bytes
	mu     sync.Mutex
	latest map[string]*batch
}

// batch is a group of identical requests, and the http.ResponseWriter for their response.
type batch struct {
	of        *Batches
	principal string
	started   bool // nobody can join any more
	members   atomic.Int64
	done      chan struct{}
	complete  bool

	header http.Header
	body   [][]byte
	size   int64
	full   bool
}

// Serve answers a request with what read writes, which must have status 200 unless it returns an error. what says which
// read it is, with all its parameters.
func (bs *Batches) Serve(w http.ResponseWriter, r *http.Request, who auth.Principal, what string, read func(http.ResponseWriter) error) error {
	key := batchKey(r, who, what)
	b, first := bs.join(key, who.Name)
	leave := sync.OnceFunc(b.leave)
	defer leave()
	switch {
	case !first:
		<-b.done
	case b.members.Load() == 1:
		defer bs.finish(key, b)
		return read(w)
	default:
		b.compute(key, read)
	}
	if !b.complete {
		leave()
		return read(w)
	}
	if !first {
		bs.Hits.Add(1)
	}
	maps.Copy(w.Header(), b.header.Clone())
	for _, piece := range b.body {
		_, _ = w.Write(piece)
	}
	return nil
}

// batchKey returns a key that only identical reads share. It's hashed to keep it small, because it stays in memory while a request waits.
func batchKey(r *http.Request, who auth.Principal, what string) string {
	h := sha256.New()
	_, _ = fmt.Fprintf(h, "%q", []any{who.Name, who.Groups, who.Claims})
	for _, texts := range [][]string{
		{what, r.Method, r.URL.RequestURI()}, r.Header["Cookie"], r.Header["Accept"], r.Header["Accept-Encoding"], r.Header["Sec-Fetch-Site"],
	} {
		for _, text := range texts {
			_, _ = fmt.Fprintf(h, "%d:%s", len(text), text) // quoting would be slow
		}
		_, _ = io.WriteString(h, ";")
	}
	return string(h.Sum(nil))
}

// join adds a request to a batch. For the batch's first request, it returns when the batch has started.
func (bs *Batches) join(key, principal string) (b *batch, first bool) {
	bs.mu.Lock()
	defer bs.mu.Unlock()
	before := bs.latest[key]
	if before != nil && !before.started {
		before.members.Add(1)
		return before, false
	}
	if bs.latest == nil {
		bs.latest = map[string]*batch{}
	}
	b = &batch{of: bs, principal: principal, done: make(chan struct{}), header: http.Header{}}
	b.members.Add(1)
	bs.latest[key] = b
	if before != nil {
		bs.mu.Unlock()
		select {
		case <-before.done:
		case <-time.After(maxBatchWait):
		}
		bs.mu.Lock()
	}
	b.started = true
	return b, true
}

func (bs *Batches) finish(key string, b *batch) {
	bs.mu.Lock()
	defer bs.mu.Unlock()
	if bs.latest[key] == b {
		delete(bs.latest, key)
	}
	close(b.done)
}

// compute keeps the response. If that fails, each member computes its own.
func (b *batch) compute(key string, read func(http.ResponseWriter) error) {
	defer b.of.finish(key, b)
	defer func() {
		if x := recover(); x != nil && x != any(http.ErrAbortHandler) {
			panic(x)
		}
	}()
	b.complete = read(b) == nil && !b.full
}

func (b *batch) leave() {
	if b.members.Add(-1) == 0 {
		b.of.used.Add(-b.size)
		b.of.Budget.AddBuffer(b.principal, -int(b.size))
		b.body = nil
	}
}

// Header implements http.ResponseWriter.
func (b *batch) Header() http.Header { return b.header }

// WriteHeader implements http.ResponseWriter.
func (*batch) WriteHeader(int) {}

// Write implements http.ResponseWriter.
func (b *batch) Write(p []byte) (int, error) {
	if b.of.used.Add(int64(len(p))) > maxShared || !b.of.Budget.AddBuffer(b.principal, len(p)) {
		b.of.used.Add(-int64(len(p)))
		b.full = true
		return 0, io.ErrShortBuffer
	}
	b.size += int64(len(p))
	b.body = append(b.body, bytes.Clone(p))
	return len(p), nil
}
