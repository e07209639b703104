package launcher

import (
	"context"
	"encoding/json"
	"reflect"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// evenUsage reports one second and one byte for every container.
type evenUsage struct{ containerizer.Isolator }

func (evenUsage) Usage(_ context.Context, r isolator.UsageRequest) (map[string]isolator.Usage, error) {
	all := map[string]isolator.Usage{}
	for _, c := range r.Containers {
		all[c.ID] = isolator.Usage{CPUsUserTimeSecs: new(1.0), CPUsSystemTimeSecs: new(0.0), MemTotalBytes: new(uint64(1))}
	}
	return all, nil
}

// A group's usage counts each task with its own cgroups once. Its CPU time stays in the total when it ends.
func TestUsageOfGroup(t *testing.T) {
	t.Parallel()
	state := newIsolatorState(containerizer.IsolatorInstance{Name: "even", Isolator: evenUsage{}})
	l := &Launcher{ctx: t.Context(), isolators: []*isolatorState{state}, containers: map[string]*container{}}
	shared := map[string][]string{"even": {"/group"}}
	for id, r := range map[string]record{
		"group": {Covers: shared}, "own": {Parent: "group"}, "ends": {Parent: "group"},
		"shares": {Parent: "group", Covers: shared}, "debug": {Parent: "group", Debug: true},
	} {
		l.containers[id] = l.newContainer(id, r)
	}
	for _, id := range []string{"own", "ends", "shares", "debug"} {
		l.containers["group"].addChild(l.containers[id])
	}
	expect := func(ids []string, seconds float64, bytes uint64) {
		t.Helper()
		all, err := l.Usage(t.Context(), ids)
		if err != nil || len(all) != len(ids) {
			t.Fatalf("usage of %v: %v, %v", ids, all, err)
		}
		if u := all[ids[0]]; *u.CPUsUserTimeSecs != seconds || *u.MemTotalBytes != bytes {
			t.Errorf("%s of %v: %g s and %d bytes, want %g and %d", ids[0], ids, *u.CPUsUserTimeSecs, *u.MemTotalBytes, seconds, bytes)
		}
	}
	expect([]string{"group"}, 3, 3)
	expect([]string{"group", "own"}, 3, 3)
	expect([]string{"own", "group"}, 1, 1)
	l.leaveParent(l.containers["ends"])
	expect([]string{"group"}, 3, 2)
}

// A group's limit is the sum of its parts' limits. If one of them has none, neither does the group. A task that isn't measured doesn't count.
func TestLimitsOfGroup(t *testing.T) {
	t.Parallel()
	usage := func(cpus *float64, mem *uint64) (u containerizer.Usage) {
		u.CPUsUserTimeSecs, u.CPUsSystemTimeSecs, u.CPUsLimit, u.MemLimitBytes = new(0.0), new(0.0), cpus, mem
		return u
	}
	both, noCPUs, noMem := usage(new(1.0), new(uint64(10))), usage(nil, new(uint64(10))), usage(new(1.0), nil)
	for name, c := range map[string]struct{ executor, first, second, want containerizer.Usage }{
		"all have limits":       {both, both, both, usage(new(3.0), new(uint64(30)))},
		"the first task":        {both, noCPUs, both, usage(nil, new(uint64(30)))},
		"the last task":         {both, both, noMem, usage(new(3.0), nil)},
		"the executor":          {noCPUs, both, both, usage(nil, new(uint64(30)))},
		"a task is starting up": {both, containerizer.Usage{}, both, usage(new(2.0), new(uint64(20)))},
	} {
		measured := map[string]containerizer.Usage{"group": c.executor, "first": c.first, "second": c.second}
		got := new(Launcher).withChildren(&container{id: "group"}, []*container{{id: "first"}, {id: "second"}}, measured)
		if !reflect.DeepEqual(got, c.want) {
			text, _ := json.Marshal([]any{got.CPUsLimit, got.MemLimitBytes})
			t.Errorf("%s: wrong CPU and memory limits: %s", name, text)
		}
	}
}
