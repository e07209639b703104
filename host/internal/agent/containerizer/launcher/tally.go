package launcher

import (
	"math"
	"sync"
)

// tally keeps a count for each container, and the total for each tenant. The zero value is ready for use.
type tally struct {
	mu          sync.Mutex
	byContainer map[*container]int
	byTenant    map[string]int
}

// total returns the sum of a tenant's counts.
func (t *tally) total(tenant string) int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.byTenant[tenant]
}

// set replaces a container's count. A count of 0 removes the container.
func (t *tally) set(c *container, n int) { t.setWithin(c, n, math.MaxInt) }

// setWithin is like set, but does nothing and returns false if the tenant's total would exceed limit.
func (t *tally) setWithin(c *container, n, limit int) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	tenant := c.record.tenant()
	total := t.byTenant[tenant] - t.byContainer[c] + n
	if total > limit {
		return false
	}
	if t.byTenant == nil {
		t.byContainer, t.byTenant = map[*container]int{}, map[string]int{}
	}
	if t.byContainer[c] = n; n == 0 {
		delete(t.byContainer, c)
	}
	if t.byTenant[tenant] = total; total == 0 {
		delete(t.byTenant, tenant)
	}
	return true
}
