//go:build linux

package cgroups

import (
	"fmt"
	"testing"

	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// Memory that containers use outside of their cgroups lowers their combined limit, even after the plugin restarts.
func TestOverheadLowersLimit(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	var last *confined
	var known []isolator.Container
	add := func() {
		s := r.spec(fmt.Sprint("c", len(known)), 100, 32000)
		s.Principal = "web"
		last = r.prepare(s)
		known = append(known, last.Container)
	}
	name, each := "memory.limit_in_bytes", int64(initOverhead)
	if wantedKind == "version 2" {
		name, each = "memory.max", 0
	}
	limit := func() int64 {
		return count(r.i.hierarchy.memory(group{root: r.config.Root, instance: r.instance}), name)
	}
	add()
	full := limit()
	for range overheadStep - 1 {
		add()
	}
	if less := full - limit(); less != overheadStep*each {
		t.Errorf("%d containers lower the limit by %d bytes", overheadStep, less)
	}
	r.restart()
	if _, err := r.i.Recover(t.Context(), isolator.RecoverRequest{Instance: r.instance, Containers: known}); err != nil {
		t.Fatal(err)
	}
	add()
	if less := full - limit(); less != overheadStep*each {
		t.Errorf("after a restart, the limit is lower by %d bytes", less)
	}
	last.clean()
	(&confined{Container: known[0], r: r}).clean()
	if less := full - limit(); less != 0 {
		t.Errorf("with fewer containers, the limit is still lower by %d bytes", less)
	}
}
