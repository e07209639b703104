package sim

import (
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/master"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
	"google.golang.org/protobuf/proto"
)

// steal makes a stranger subscribe several times with the id of somebody else's framework, while masters come and go.
func (w *world) steal() bool {
	victim := w.schedulers[w.rng.IntN(len(w.schedulers))]
	if victim.owner == nil || victim.owner.id == "" {
		return false
	}
	info := proto.CloneOf(victim.info)
	info.FailoverTimeout = proto.Float64([]float64{0, 3}[w.rng.IntN(2)])
	call := encode(&scheduler.Call{
		Type: scheduler.Call_SUBSCRIBE.Enum(), FrameworkId: info.GetId(), Subscribe: &scheduler.Call_Subscribe{FrameworkInfo: info},
	})
	for range 10 {
		w.after(w.between(0, 10*time.Second), func() {
			l := w.reachableLeader()
			if l == nil || w.calm {
				return
			}
			s := &client{w: w, principal: "stranger", stranger: true}
			st := &stream{w: w, id: master.StreamID(w.id("s")), s: s, l: l, up: pipe{w: w}, down: pipe{w: w}}
			st.up.send(func() { st.subscribe(call, "") })
			w.after(w.between(time.Second, 5*time.Second), func() { st.sever(0, w.noticeDelay()) })
		})
	}
	return true
}

// loseOwners kills the master and clears the registry's framework entries. That is the situation after an
// upgrade from a release that didn't record owners.
func (w *world) loseOwners() bool {
	return w.onLeader(func(l *leader) {
		l.crash()
		clear(w.registry.Frameworks)
	})
}

// lostID reports whether a framework's id belongs to a stranger for good: the registry lost its owner, and no agent
// came back in time to dispute the stranger's claim.
func (w *world) lostID(f *framework) bool {
	owner, known := w.registry.Frameworks[f.id]
	return known && !owner.Claimed && owner.Principal != f.c.principal
}

// subscribed checks that only the owner of a framework's id, according to the registry, gets subscribed.
func (c *masterCheck) subscribed(framework string, id master.StreamID) {
	st := c.l.streams[id]
	if st == nil || c.l.deposed {
		return
	}
	switch f, known := c.l.w.registry.Frameworks[framework]; {
	case !known:
		c.l.w.violate("%s subscribes framework %s, but the registry does not have it", c.l.name, framework)
	case f.Principal != st.s.principal:
		c.l.w.violate("%s subscribes principal %q with framework %s, which belongs to %q", c.l.name, st.s.principal, framework, f.Principal)
	case st.s.stranger:
		c.l.w.cover.hit("outcome", "stranger claimed a free id")
	}
}

// owner checks that a task belongs to a framework of the principal that launched it.
func (c *masterCheck) owner(f *master.Framework, t *master.Task) {
	asked := c.l.w.ledger.byID[t.Framework]
	if f == nil || asked == nil || f.Principal != asked.c.principal {
		c.l.w.violate("%s: task %s of %s belongs to framework %+v of another principal", c.l.name, t.ID, t.Framework, f)
	}
}
