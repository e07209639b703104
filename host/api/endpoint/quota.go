package endpoint

import (
	"context"
	"net/http"
	"sync"

	"github.com/mezzo-cluster/mezzo/host/access"
)

// quota limits how many requests, including event streams, each principal may have open. Callers without a name can't
// be told apart, so they have no limit.
type quota struct {
	limit int // 0 means no limit

	mu   sync.Mutex
	open map[string]opened
}

// opened counts a principal's open requests, and the memory for their headers.
type opened struct{ requests, bytes int }

// maxHeaders limits the memory for the headers of a principal's open requests, in bytes. That's enough for 2,500 ordinary ones with a
// token of 2 KiB.
const maxHeaders = 8 << 20

// headerSize estimates the memory that a request's URL and header take.
func headerSize(r *http.Request) int {
	const fieldOverhead = 64
	size := len(r.Method) + len(r.RequestURI) + len(r.Host)
	for name, values := range r.Header {
		for _, v := range values {
			size += fieldOverhead + len(name) + len(v)
		}
	}
	return size
}

// enter counts a request until leave is called. It refuses the request if the principal has reached a limit.
func (q *quota) enter(r *http.Request, who access.Principal) (leave func(), err error) {
	if q.limit == 0 || who.Name == "" {
		return func() {}, nil
	}
	size := headerSize(r)
	q.mu.Lock()
	defer q.mu.Unlock()
	own := q.open[who.Name]
	if own.requests >= q.limit {
		return nil, Errorf(http.StatusTooManyRequests, "Principal '%s' already has %d open requests, which is the limit", who.Name, q.limit)
	}
	if own.bytes+size > maxHeaders {
		return nil, Errorf(http.StatusTooManyRequests, "The open requests of principal '%s' already have %d bytes of URLs and headers; the limit is %d",
			who.Name, own.bytes, maxHeaders)
	}
	q.open[who.Name] = opened{own.requests + 1, own.bytes + size}
	return func() { q.leave(who.Name, size) }, nil
}

func (q *quota) leave(name string, size int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	own := q.open[name]
	if q.open[name] = (opened{own.requests - 1, own.bytes - size}); own.requests == 1 {
		delete(q.open, name)
	}
}

// busyKey is the context key for the function that WithBusy adds.
type busyKey struct{}

// WithBusy returns a context for the requests of a connection. begin is called when a request has been admitted, and
// done when its handler has returned. Neither is called for requests that aren't authenticated.
func WithBusy(ctx context.Context, begin func() (done func())) context.Context {
	return context.WithValue(ctx, busyKey{}, begin)
}

func busy(ctx context.Context) (done func()) {
	if begin, ok := ctx.Value(busyKey{}).(func() func()); ok {
		return begin()
	}
	return func() {}
}
