package endpoint

import (
	"net/http"
	"strings"
	"sync"

	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/internal/httpconn"
)

// quota limits how many requests, including event streams, each principal may have open. Callers without a name can't
// be told apart, so they have no limit.
type quota struct {
	limit  int // 0 means no limit
	budget *Budget
	suffix string // see Mux.PayWithout

	mu   sync.Mutex
	open map[string]int
}

// TunnelWindow is how many bytes of a body can wait for its reader in HTTP/2, which only the master's tunnels to agents speak.
const TunnelWindow = 256 << 10

// requestSize estimates the memory of a request that came through a tunnel, which httpconn doesn't measure.
func requestSize(r *http.Request) int {
	const fieldOverhead = 64
	size := httpconn.Overhead + len(r.Method) + len(r.RequestURI) + len(r.Host)
	for name, values := range r.Header {
		for _, v := range values {
			size += fieldOverhead + len(name) + len(v)
		}
	}
	if r.ProtoMajor == 2 {
		size += int(min(uint64(r.ContentLength), TunnelWindow)) //nolint:gosec // an unknown length, -1, counts as the longest
	}
	return size
}

// enter counts a request until leave is called. It refuses the request if the principal has reached a limit.
func (q *quota) enter(r *http.Request, who auth.Principal) (leave func(), err error) {
	if q.limit == 0 || who.Name == "" {
		return func() {}, nil
	}
	name, payer := who.Name, strings.TrimSuffix(who.Name, q.suffix)
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.open[name] >= q.limit {
		return nil, Errorf(http.StatusTooManyRequests, "Principal '%s' already has %d open requests, which is the limit", name, q.limit)
	}
	refund, err := httpconn.Charge(r, requestSize(r), func(bytes int) error {
		if !q.budget.addRequest(payer, bytes) {
			return Errorf(http.StatusTooManyRequests, noMemory, payer)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	q.open[name]++
	return func() {
		refund()
		q.mu.Lock()
		defer q.mu.Unlock()
		if q.open[name]--; q.open[name] == 0 {
			delete(q.open, name)
		}
	}, nil
}
