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
	size := perRequest + perURLByte*len(r.RequestURI) + perByte*(len(r.Method)+len(r.Host))
	for name, values := range r.Header {
		size += perField*len(values) + perByte*len(name)
		for _, v := range values {
			size += perByte * len(v)
		}
	}
	return size
}

// requests limits the memory of requests in progress. A single source, such as another proxy, can use all of it until others need room.
// It then loses its newest requests. strangers.Limit would end the oldest, so a burst of new requests would close a source's WebSockets.
type requests struct {
	mu      sync.Mutex
	free    int
	sources strangers.Usage // of *request
}

type request struct {
	conn  net.Conn
	from  string
	size  int
	place *list.Element // nil once it no longer counts
}

// enter counts a request until leave is called. To make room, it ends the newest requests of sources that have more. It returns nil if that
// isn't enough.
func (q *requests) enter(conn net.Conn, size int) (leave func()) {
	r := &request{conn: conn, from: strangers.Source(conn), size: size}
	q.mu.Lock()
	defer q.mu.Unlock()
	for q.free < size {
		largest := q.sources.Largest(q.sources.Of(r.from) + size)
		if largest == nil {
			return nil
		}
		other, _ := largest.Back().Value.(*request)
		q.forget(other)
		_ = other.conn.Close() // this cancels the request
	}
	q.free, r.place = q.free-size, q.sources.Add(r.from, r, size)
	return func() {
		q.mu.Lock()
		defer q.mu.Unlock()
		q.forget(r)
	}
}

func (q *requests) forget(r *request) {
	if r.place != nil {
		q.sources.Remove(r.from, r.place, r.size)
		q.free, r.place = q.free+r.size, nil
	}
}
