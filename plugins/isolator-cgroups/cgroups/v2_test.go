//go:build linux && cgroups2

package cgroups

import (
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/isolator"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

const wantedKind = "version 2"

func hasSoftLimits(*testing.T) bool { return true }

func TestV2Files(t *testing.T) {
	t.Parallel()
	r := newFixture(t, func(c *Config) { c.EnableCFS, c.LimitSwap, c.PidsLimit = true, true, 50 })
	c := r.prepare(r.spec("files", 1500, 64000))
	check := func(values map[string]string) {
		t.Helper()
		for name, wanted := range values {
			if got := c.file("", name); got != wanted {
				t.Errorf("%s: got %s, want %s", name, got, wanted)
			}
		}
	}
	check(map[string]string{
		"cpu.weight": "150", "cpu.max": "150000 100000", "memory.low": "67108864", "memory.max": "67108864", "pids.max": "58",
		"memory.swap.max": "0",
	})
	update := func(cpus, mem resource.Scalar, limits map[string]resource.Limit) {
		t.Helper()
		if err := r.i.Update(t.Context(), isolator.UpdateRequest{Container: c.Container, Resources: given(t, cpus, mem, false), Limits: limits}); err != nil {
			t.Fatal(err)
		}
	}
	update(500, 40000, map[string]resource.Limit{"cpus": resource.Infinite()})
	check(map[string]string{"cpu.weight": "50", "cpu.max": "max 100000", "memory.low": "41943040", "memory.max": "41943040"})
	update(500, 128000, map[string]resource.Limit{"cpus": resource.Finite(2000)})
	check(map[string]string{"cpu.max": "200000 100000", "memory.low": "134217728", "memory.max": "134217728"})
	update(500, 128000, map[string]resource.Limit{"mem": resource.Infinite()})
	check(map[string]string{"memory.low": "134217728", "memory.max": "max", "memory.swap.max": "max"})
}

// The virtual machine has all controllers of version 2.
func TestV2AllControllers(t *testing.T) {
	t.Parallel()
	r := newFixture(t, func(c *Config) { c.Controllers = []string{"all"} })
	c := r.prepare(r.spec("all", 100, 64000))
	for _, name := range []string{"io.stat", "cpuset.cpus", "hugetlb.2MB.max"} {
		c.file("", name)
	}
	if swap := c.file("", "memory.swap.max"); swap != "max" {
		t.Errorf("without limit_swap, memory.swap.max is %s", swap)
	}
	usage, err := r.i.Usage(t.Context(), isolator.UsageRequest{Containers: []isolator.Container{c.Container}})
	if err != nil || usage["all"].MemTotalBytes == nil || len(usage["all"].Pressure) != 3 {
		t.Error(usage, err)
	}
}

func TestV2Perf(t *testing.T) {
	t.Parallel()
	r := newFixture(t, func(c *Config) {
		c.PerfEvents, c.PerfInterval, c.PerfDuration = []string{"context-switches", "task-clock"}, 20*time.Millisecond, 10*time.Millisecond
	})
	c := r.prepare(r.spec("perf", 500, 64000))
	c.watch(t.Context())
	c.run("while :; do sleep 0; done")
	until(t, "the events are counted", func() bool {
		usage, err := r.i.Usage(t.Context(), isolator.UsageRequest{Containers: []isolator.Container{c.Container}})
		if err != nil {
			t.Fatal(err)
		}
		p := usage["perf"].Perf
		return p != nil && p.DurationSecs >= 0.01 && p.Counts[0].Event == "context-switches" && p.Counts[0].Value > 0 && p.Counts[1].Value > 0
	})
}

// A principal's cgroup has the CPU weight and the protected memory of its containers together.
func TestV2Accounts(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	first, second := r.prepareFor("shop", "first", 64_000), r.prepareFor("shop", "second", 32_000)
	check := func(wanted string) {
		t.Helper()
		if got := first.file("", "../cpu.weight") + " " + first.file("", "../memory.low"); got != wanted {
			t.Errorf("got %s, want %s", got, wanted)
		}
	}
	check("200 100663296")
	if err := r.i.Update(t.Context(), isolator.UpdateRequest{Container: first.Container, Resources: given(t, 3000, 128_000, false)}); err != nil {
		t.Fatal(err)
	}
	check("400 167772160")
	r.recover(first.Container, second.Container)
	second.clean()
	check("300 134217728")
}
