package balancer

import (
	"container/list"
	"net"
	"net/http"
	"sync"

	"github.com/mezzo-cluster/mezzo/internal/strangers"
)

// These estimate the memory of a request in progress, in bytes. The proxy keeps a copy of the header, and the URL in several forms.
// Escaping can triple the length of a URL.
const perRequest, perField, perByte, perURLByte = 80 << 10, 400, 4, 16

func sizeOf(r *http.Request) int {
	fields, size := measure(r.Header)
	return perRequest + perURLByte*len(r.RequestURI) + perField*fields + perByte*(size+len(r.Method)+len(r.Host))
}

// measure returns the number of fields in some headers, and the length of their text.
func measure(headers ...http.Header) (fields, size int) {
	for _, h := range headers {
		for name, values := range h {
			fields, size = fields+max(1, len(values)), size+len(name)
			for _, v := range values {
				size += len(v)
			}
		}
	}
	return fields, size
}

// requests limits the memory of requests in progress. A single source, such as another proxy, can use all of it until others need room.
// It then loses its newest requests. strangers.Limit would end the oldest, so a burst of new requests would close a source's WebSockets.
type requests struct {
	mu      sync.Mutex
	free    int
	sources strangers.Usage // of *request
}

type request struct {
	all   *requests
	conn  net.Conn
	from  string
	size  int
	extra int           // the part of size that is for the response's header
	place *list.Element // nil once it no longer counts
	// mustFlush is set if the response has a large header, which must be sent while it still counts. Only the handler uses it.
	mustFlush bool
}

// enter counts a request until it leaves. It returns nil if there is no room.
func (q *requests) enter(conn net.Conn, size int) *request {
	r := &request{all: q, conn: conn, from: strangers.Source(conn)}
	q.mu.Lock()
	defer q.mu.Unlock()
	if !q.add(r, size) {
		return nil
	}
	return r
}

// grow raises a request's extra memory to at least this many bytes, and reports whether there was room.
func (r *request) grow(extra int) bool {
	r.all.mu.Lock()
	defer r.all.mu.Unlock()
	if extra > r.extra && r.place != nil && r.all.add(r, extra-r.extra) {
		r.extra = extra
	}
	return extra <= r.extra
}

func (r *request) leave() {
	r.all.mu.Lock()
	defer r.all.mu.Unlock()
	r.all.forget(r)
}

// add counts more bytes for a request. To make room, it ends the newest requests of sources that have more. It returns false if that
// isn't enough.
func (q *requests) add(r *request, size int) bool {
	for q.free < size {
		largest := q.sources.Largest(q.sources.Of(r.from) + size)
		if largest == nil {
			return false
		}
		other, _ := largest.Back().Value.(*request)
		q.forget(other)
		_ = other.conn.Close() // this cancels the request
	}
	q.forget(r)
	r.size += size
	q.free, r.place = q.free-r.size, q.sources.Add(r.from, r, r.size)
	return true
}

func (q *requests) forget(r *request) {
	if r.place != nil {
		q.sources.Remove(r.from, r.place, r.size)
		q.free, r.place = q.free+r.size, nil
	}
}
