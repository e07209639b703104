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
type requests struct {
	mu      sync.Mutex
	free    int
	sources map[string]*source
}

type source struct {
	used int
	open list.List // of *request, oldest first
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
	own := q.sources[r.from]
	if own == nil {
		own = &source{}
	}
	for q.free < size {
		other := q.newestOfLargest(own.used + size)
		if other == nil {
			return nil
		}
		q.forget(other)
		_ = other.conn.Close() // this cancels the request
	}
	q.sources[r.from], r.place = own, own.open.PushBack(r)
	q.free, own.used = q.free-size, own.used+size
	return func() {
		q.mu.Lock()
		defer q.mu.Unlock()
		q.forget(r)
	}
}

// newestOfLargest returns the newest request of the source that uses the most, or nil if none uses more than least.
func (q *requests) newestOfLargest(least int) (r *request) {
	for _, s := range q.sources {
		if s.used > least {
			least = s.used
			r, _ = s.open.Back().Value.(*request)
		}
	}
	return r
}

func (q *requests) forget(r *request) {
	if r.place == nil {
		return
	}
	s := q.sources[r.from]
	if s.open.Remove(r.place); s.open.Len() == 0 {
		delete(q.sources, r.from)
	}
	q.free, s.used, r.place = q.free+r.size, s.used-r.size, nil
}
