package web

import (
	"net/http"
	"sync"

	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
)

const (
	maxSlots   = 10  // views in one stream
	maxParams  = 20  // of one view
	maxStreams = 100 // of one principal
	maxViews   = 64  // different views of one principal
)

// limits counts what each principal has open. Viewers without a name count as one.
type limits struct {
	mu sync.Mutex
	of map[string]*opened
}

type opened struct {
	streams int
	views   map[string]int // slots by address
}

func (l *limits) enter(who auth.Principal, slots []*slot) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if o := l.add(who.Name, slots, 1); o.streams > maxStreams || len(o.views) > maxViews {
		l.add(who.Name, slots, -1)
		refusal := endpoint.Errorf(http.StatusTooManyRequests,
			"You have too many pages open: the limit is %d, with %d different views. Close some of them.", maxStreams, maxViews)
		refusal.Header = http.Header{"Retry-After": {"10"}}
		return refusal
	}
	return nil
}

func (l *limits) leave(who auth.Principal, slots []*slot) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.add(who.Name, slots, -1)
}

func (l *limits) add(name string, slots []*slot, n int) *opened {
	if l.of == nil {
		l.of = map[string]*opened{}
	}
	if l.of[name] == nil {
		l.of[name] = &opened{views: map[string]int{}}
	}
	o := l.of[name]
	for _, s := range slots {
		if o.views[s.address] += n; o.views[s.address] == 0 {
			delete(o.views, s.address)
		}
	}
	if o.streams += n; o.streams == 0 {
		delete(l.of, name)
	}
	return o
}
