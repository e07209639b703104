package master

import (
	"maps"
	"reflect"

	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// demandMirror is what an allocator knows from Waiting and InUse. Every test with a rig checks it.
type demandMirror struct {
	waiting map[string][]allocator.Request
	inUse   map[useRef]resource.Resources
}

func (d *demandMirror) apply(t failer, m *mirror, u allocator.Update) {
	if d.waiting == nil {
		d.waiting, d.inUse = map[string][]allocator.Request{}, map[useRef]resource.Resources{}
	}
	switch u := u.(type) {
	case allocator.Waiting:
		if _, known := m.frameworks[u.Framework]; !known {
			t.Fatalf("the unknown framework %s is waiting", u.Framework)
		}
		d.waiting[u.Framework] = u.Requests
	case allocator.FrameworkRemoved:
		delete(d.waiting, u.ID)
	case allocator.InUse:
		if _, known := m.agents[u.Agent]; !known {
			t.Fatalf("the unknown agent %s is in use", u.Agent)
		}
		ref := useRef{u.Framework, u.Agent}
		if d.inUse[ref] = u.Resources; u.Resources.IsEmpty() {
			delete(d.inUse, ref)
		}
	case allocator.AgentRemoved:
		maps.DeleteFunc(d.inUse, func(ref useRef, _ resource.Resources) bool { return ref.agent == u.ID })
	}
}

// check compares the sum of the updates with a snapshot.
func (d *demandMirror) check(t failer, snapshot *demandMirror, s *State) {
	t.Helper()
	if !maps.EqualFunc(d.inUse, snapshot.inUse, resource.Resources.Equal) {
		t.Fatalf("by the updates, %v is in use; by a snapshot, %v", d.inUse, snapshot.inUse)
	}
	if !maps.EqualFunc(d.waiting, snapshot.waiting, func(a, b []allocator.Request) bool { return reflect.DeepEqual(a, b) }) {
		t.Fatalf("by the updates, %v are waiting; by a snapshot, %v", d.waiting, snapshot.waiting)
	}
	for id, requests := range d.waiting {
		if len(requests) > 0 && !s.Framework(id).Connected {
			t.Fatalf("framework %s is waiting, but isn't connected", id)
		}
	}
}
