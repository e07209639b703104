package daemon

import "testing"

func TestStrangersDontMakeAMasterBusy(t *testing.T) {
	t.Parallel()
	const mb = 1 << 20
	var w workload
	var sum totals
	for _, second := range []struct {
		name string
		totals
		want bool
	}{
		{"idle", totals{mb, 0, 0}, false},
		{"tenants and health checks", totals{50 * mb, 2 * mb, 0}, true},
		{"a flood", totals{100 * mb, 400 * mb, 0}, false},
		{"what is left of the flood", totals{100 * mb, 0, 0}, false},
		{"a failover", totals{100 * mb, 400 * mb, 2000}, true},
		{"tenants after the failover", totals{50 * mb, -10 * mb, 0}, true},
	} {
		sum = totals{sum.allocated + second.allocated, sum.byStrangers + second.byStrangers, sum.agents + second.agents}
		if got := w.isBusy(sum); got != second.want {
			t.Errorf("%s: busy = %t", second.name, got)
		}
	}
}
