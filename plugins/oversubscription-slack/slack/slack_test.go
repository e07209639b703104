package slack

import (
	"strings"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/oversubscription"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

func holding(cores, megabytes resource.Scalar, revocable bool) resource.Resources {
	r, _ := resource.New(resource.Resource{Name: "cpus", Scalar: cores * 1000, Revocable: revocable},
		resource.Resource{Name: "mem", Scalar: megabytes * 1000, Revocable: revocable})
	return r
}

// A lender has 4 CPUs and 1,280 MB. Two borrowers have a quarter of that each.
func TestEstimates(t *testing.T) {
	t.Parallel()
	type minute struct {
		cpus, mem float64 // what the lender uses; a negative mem means that it isn't measured
		lent      amounts
		preempted string
	}
	idle := amounts{3, 960}
	for name, c := range map[string]struct {
		size    resource.Scalar // of the agent, in lenders
		minutes []minute
	}{
		"a peak is remembered": {1, []minute{{}, {}, {lent: idle}, {1, 100, amounts{2, 832}, ""}, {lent: amounts{2, 832}}, {lent: amounts{2, 832}}, {lent: idle}}},
		"CPUs are needed":      {1, []minute{{}, {1.5, 0, amounts{}, ""}, {2, 0, amounts{1, 960}, "new"}, {4, 0, amounts{0, 960}, "new old"}}},
		"memory is needed":     {1, []minute{{0, 640, amounts{}, "new"}, {0, 1280, amounts{}, "new old"}}},
		"the agent has room":   {2, []minute{{}, {}, {8, 1280, amounts{}, ""}}},
		"no measurement":       {1, []minute{{}, {}, {lent: idle}, {mem: -1}, {}, {}, {lent: idle}}},
	} {
		e, err := New(t.Context(), sdk.Host{}, Config{Interval: time.Minute, Window: 2 * time.Minute, Headroom: 0.25})
		if err != nil {
			t.Fatal(err)
		}
		var spent time.Duration
		for i, m := range c.minutes {
			now := time.Unix(int64(60*i), 0)
			spent += time.Duration(m.cpus * float64(time.Minute))
			r := oversubscription.EstimateRequest{Total: holding(4*c.size, 1280*c.size, false), Containers: []oversubscription.Container{
				{ID: "lender", Resources: holding(4, 1280, false)},
				{ID: "old", Resources: holding(1, 320, true), Usage: &oversubscription.Usage{Timestamp: now}},
				{ID: "new", Resources: holding(1, 320, true)},
			}}
			if m.mem >= 0 {
				r.Containers[0].Usage = &oversubscription.Usage{Timestamp: now, CPUsTime: spent, MemoryBytes: uint64(m.mem) << 20}
			}
			got, _ := e.Estimate(t.Context(), r)
			var victims []string
			for _, p := range got.Preempt {
				victims = append(victims, p.Container)
			}
			all, err := got.Check(r)
			if err != nil || m.lent != (amounts{all.Amount("cpus").Float(), all.Amount("mem").Float()}) || strings.Join(victims, " ") != m.preempted {
				t.Errorf("%s, minute %d: got %+v, %v; want %+v", name, i, got, err, m)
			}
		}
	}
}

// Separate launches can give an executor both kinds of a resource. What it uses counts once, so it can't get others preempted.
func TestBothKinds(t *testing.T) {
	t.Parallel()
	both, err := holding(1, 600, false).Add(holding(1, 32, true))
	if err != nil {
		t.Fatal(err)
	}
	for total, want := range map[resource.Scalar]int{732: 0, 731: 1} {
		e := &Estimator{config: Config{Interval: time.Minute, Window: time.Minute, Headroom: 0.25}}
		got, _ := e.Estimate(t.Context(), oversubscription.EstimateRequest{Total: holding(4, total, false), Containers: []oversubscription.Container{
			{ID: "both", Resources: both, Usage: &oversubscription.Usage{MemoryBytes: 632 << 20}},
			{ID: "other", Resources: holding(1, 100, true)},
		}})
		if len(got.Preempt) != want {
			t.Errorf("with %d MB: got %v, want %d preemptions", total, got.Preempt, want)
		}
	}
}
