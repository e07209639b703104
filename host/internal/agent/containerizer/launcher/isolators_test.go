package launcher

import (
	"context"
	"slices"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// A container can listen on thousands of ports that it doesn't have, and the agent keeps the limitation after the container's end.
func TestLimitationHasFewRanges(t *testing.T) {
	t.Parallel()
	var taken resource.Ranges
	for port := uint64(2000); port < 22_000; port += 2 {
		taken = append(taken, resource.Range{Begin: port, End: port})
	}
	ports, err := resource.New(resource.Resource{Name: "ports", Kind: resource.KindRanges, Ranges: taken})
	if err != nil {
		t.Fatal(err)
	}
	if got := limitation("cni", isolator.Limitation{Resources: ports}).Ranges; cap(got) > 100 || got[0] != taken[0] {
		t.Errorf("the limitation keeps %d ranges, beginning with %v", cap(got), got[0])
	}
}

// recovering is an isolator that remembers its Recover request.
type recovering struct {
	containerizer.Isolator
	request isolator.RecoverRequest
}

func (r *recovering) Recover(_ context.Context, request isolator.RecoverRequest) ([]isolator.Container, error) {
	r.request = request
	return nil, nil
}

// A nested container can survive SIGKILL. After a restart, its root's ports go to others anyway, so isolators must know.
func TestIsolatorsLearnWhichContainersHaveEnded(t *testing.T) {
	t.Parallel()
	l := &Launcher{ctx: t.Context(), containers: map[string]*container{}}
	var all []*container
	for id, parent := range map[string]string{
		"running": "", "child": "running", "finished": "running", "ended": "", "stuck": "ended", "below": "stuck", "orphan": "forgotten",
		"killed": "", "inside": "killed",
	} {
		l.containers[id] = l.newContainer(id, record{Parent: parent})
		all = append(all, l.containers[id])
	}
	l.rebuildTrees(all)
	l.containers["ended"].end()
	l.containers["finished"].end()
	l.containers["killed"].kill()
	plugin := &recovering{}
	l.recoverIsolator(newIsolatorState(containerizer.IsolatorInstance{Isolator: plugin}))
	want := []string{"below", "ended", "finished", "inside", "killed", "orphan", "stuck"}
	if got := slices.Sorted(slices.Values(plugin.request.Ended)); !slices.Equal(got, want) || len(plugin.request.Containers) != len(all) {
		t.Errorf("%v of %d containers have ended, want %v of %d", got, len(plugin.request.Containers), want, len(all))
	}
}
