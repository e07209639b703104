//go:build unix

package allocator

import (
	"testing"
	"time"

	contract "github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

func TestFilterCounts(t *testing.T) {
	t.Parallel()
	declined, err := resource.Parse(`[{"name":"cpus","type":"SCALAR","scalar":{"value":1},"allocation_info":{"role":"web"}}]`, "*")
	if err != nil {
		t.Fatal(err)
	}
	var f filters
	now := time.Unix(1e9, 0)
	decline := func(refuse time.Duration) {
		f.update(now, contract.Recovered{Framework: "f", Resources: declined, Filter: &contract.Filter{Refuse: refuse}})
	}
	expect := func(when string, want int) {
		t.Helper()
		if got := f.count(now, "f", "web"); got != want {
			t.Errorf("%s: %d filters, want %d", when, got, want)
		}
	}
	for _, refuse := range []time.Duration{0, 5 * time.Second, time.Hour, time.Hour} {
		decline(refuse)
	}
	expect("at first", 3)
	now = now.Add(6 * time.Second)
	f.update(now, contract.Revived{Framework: "f", Roles: []string{"other"}})
	expect("after 6 s", 2)
	f.update(now, contract.Revived{Framework: "f"})
	expect("after REVIVE", 0)

	for i := range 20_000 {
		decline(time.Duration(i+1) * time.Minute)
	}
	if expect("after many", 20_000); len(f.ends["f"]["web"]) > 500 {
		t.Errorf("%d entries", len(f.ends["f"]["web"]))
	}
	if f.update(now, contract.FrameworkRemoved{ID: "f"}); len(f.ends) > 0 {
		t.Error("a removed framework is kept")
	}
}
