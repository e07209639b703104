//go:build linux

package hostile

import (
	"errors"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
	"github.com/mezzo-cluster/mezzo/test/cluster"
	"github.com/mezzo-cluster/mezzo/test/leak"
)

// Garbage must not multiply what a tenant makes the allocator keep.
func TestMemoryOfAllocator(t *testing.T) {
	c := start(t, cluster.Site{})
	plugins := pluginsOf(t, c.Master)
	pid := plugins[slices.IndexFunc(plugins, func(p leak.Process) bool { return strings.Contains(p.Command, "/allocator-") })].PID
	before := peakMemory(t, pid)
	var all []*cluster.Framework
	for range 56 { // nearly all that the principal's memory allows
		all = append(all, cluster.Subscribe(t, c, as(mallory), cluster.Speaking(cluster.Protobuf)))
	}
	for _, f := range slices.Repeat(all, 10) {
		f.Info.Id = f.ID
		err := f.Send(&scheduler.Call{
			Type:            scheduler.Call_UPDATE_FRAMEWORK.Enum(),
			UpdateFramework: &scheduler.Call_UpdateFramework{FrameworkInfo: f.Info, OfferConstraints: longConstraints()},
		})
		if answer := (*cluster.RefusalError)(nil); !errors.As(err, &answer) || answer.Status != http.StatusOK { // Send expects 202
			t.Fatal(err)
		}
	}
	grown := peakMemory(t, pid) - before
	t.Logf("allocator +%d MB", grown)
	if limit := maxMemory / 3; grown > limit { // the rest is for the principal's filters
		t.Errorf("the allocator took %d MB more memory; the limit is %d MB", grown, limit)
	}
}

// longConstraints returns about as much text as a framework's constraints can have.
func longConstraints() *scheduler.OfferConstraints {
	one := &scheduler.AttributeConstraint{
		Selector: &scheduler.AttributeConstraint_Selector{
			Selector: &scheduler.AttributeConstraint_Selector_AttributeName{AttributeName: strings.Repeat("x", 1025)},
		},
		Predicate: &scheduler.AttributeConstraint_Predicate{
			Predicate: &scheduler.AttributeConstraint_Predicate_Exists_{Exists: &scheduler.AttributeConstraint_Predicate_Exists{}},
		},
	}
	return &scheduler.OfferConstraints{RoleConstraints: map[string]*scheduler.OfferConstraints_RoleConstraints{"mallory": {
		Groups: []*scheduler.OfferConstraints_RoleConstraints_Group{{AttributeConstraints: slices.Repeat([]*scheduler.AttributeConstraint{one}, 250)}},
	}}}
}
