package master

import (
	"maps"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
	"github.com/mezzo-cluster/mezzo/sdk/resource/wire"
)

// repeats is how many parts the calls have. Costly parts are found if the master does many of them in one step.
const repeats = 100

// moves are the events that follow once a tenant has grown. They leave most of its tasks running.
var moves = map[string]func(*grower){
	"LAUNCH": func(g *grower) {
		framework, role := g.next()
		g.acceptAll(framework, role, g.launching(role, 10), g.smallTasks("mem:0.01"))
	},
	"LAUNCH of too much": func(g *grower) { g.acceptAny(g.smallTasks("gpus:1")) },
	"LAUNCH_GROUP": func(g *grower) {
		g.acceptAny(repeated(func() *mesos.Offer_Operation { return grouping("small", command(g.name(), g.agentID, "mem:0.01")) })...)
	},
	"LAUNCH by a bystander": func(g *grower) { g.acceptAll(g.bystander, "eng/web", g.smallTasks("mem:0.01")) },
	"RESERVE and UNRESERVE": func(g *grower) {
		r, _ := mustParse("disk:1").PushReservation(reservation(g.levels[0], 0, 0))
		g.acceptAll(g.frameworks[0], g.levels[0], slices.Repeat([]*mesos.Offer_Operation{reserving("", r), unreserving("", r)}, repeats/4)...)
	},
	"UNRESERVE of too much": func(g *grower) {
		g.acceptAny(repeated(func() *mesos.Offer_Operation { return unreserving("", g.space("99999")) })...)
	},
	"CREATE and DESTROY": func(g *grower) {
		var ops []*mesos.Offer_Operation
		for _, op := range g.creating(5, g.shared) {
			ops = append(ops, op, destroying(op.GetCreate().GetVolumes()...))
		}
		g.acceptAny(ops...)
	},
	"DESTROY": func(g *grower) {
		var ops []*mesos.Offer_Operation
		for _, v := range stretch(g.random, wire.ToMesos(g.agent().Total.PersistentVolumes(), refined), 10) {
			ops = append(ops, destroying(v))
		}
		g.acceptAny(ops...)
	},
	"GROW_VOLUME and SHRINK_VOLUME": (*grower).resizeVolumes,
	"ACCEPT of many offers": func(g *grower) {
		framework, role := g.next()
		var ids []string
		for o := range g.m.offersOf.all(framework) {
			if o.Role == role && len(ids) < maxOffers {
				ids = append(ids, o.ID)
			}
		}
		g.send(framework, acceptingOps(ids, g.smallTasks("gpus:1"), g.smallTasks("mem:0.001")))
	},
	"DECLINE": func(g *grower) {
		framework, _ := g.next()
		g.declineAll(framework)
	},
	"allocate to a bystander, and DECLINE": func(g *grower) {
		var batch []allocator.Allocation
		for range repeats {
			batch = append(batch, g.proposal(g.bystander, "eng/web", g.offerPorts(1)))
		}
		g.step(Allocations{Generation: 1, Batch: batch})
		g.declineAll(g.bystander)
	},
	"allocate": func(g *grower) {
		g.paced = true // timers rescind the offers beyond the limit between the steps
		g.step(Allocations{Generation: 1, Batch: g.scraps(repeats)})
		g.advance(time.Second)
		g.paced = false
	},
	"allocate what isn't free": func(g *grower) {
		framework, role := g.next()
		g.step(Allocations{Generation: 1, Batch: slices.Repeat([]allocator.Allocation{g.proposal(framework, role, mustParse("gpus:1"))}, repeats)})
	},
	"rescind": func(g *grower) {
		var batch []allocator.Rescission
		for _, id := range stretch(g.random, g.frameworks, 10) {
			batch = append(batch, allocator.Rescission{Framework: id, Agent: g.agentID})
		}
		g.step(Rescissions{Generation: 1, Batch: batch})
	},
	"offer timeout": func(g *grower) { g.advance(g.cfg.OfferTimeout) },
	"operator's operations": func(g *grower) {
		if volumes := wire.ToMesos(g.agent().Total.PersistentVolumes(), refined); len(volumes) > 0 {
			g.step(ApplyOperation{Agent: g.agentID, Operation: destroying(stretch(g.random, volumes, 1)...)})
		}
		unused := g.agent().Total.Minus(g.agent().Used().Unallocate()).Unreserved().Filter(func(r resource.Resource) bool { return r.Name == "mem" })
		r, _ := unused.PushReservation(reservation("ops", 0, 0))
		g.step(ApplyOperation{Agent: g.agentID, Operation: reserving("", r)})
		g.step(ApplyOperation{Agent: g.agentID, Operation: unreserving("", r)})
	},
	"KILL, update and ACKNOWLEDGE": func(g *grower) { g.endTasks(10) },
	"RECONCILE": func(g *grower) {
		g.send(g.frameworks[0], &scheduler.Call{Type: scheduler.Call_RECONCILE.Enum(), Reconcile: &scheduler.Call_Reconcile{}})
		g.send(g.frameworks[0], &scheduler.Call{Type: scheduler.Call_RECONCILE_OPERATIONS.Enum(), ReconcileOperations: &scheduler.Call_ReconcileOperations{}})
	},
	"SUPPRESS and REVIVE": func(g *grower) {
		g.send(g.frameworks[0], &scheduler.Call{Type: scheduler.Call_SUPPRESS.Enum()})
		g.send(g.frameworks[0], &scheduler.Call{Type: scheduler.Call_REVIVE.Enum()})
	},
	"UPDATE_FRAMEWORK": func(g *grower) {
		framework, _ := g.next()
		fewer := g.frameworkInfo(framework)
		fewer.Roles = g.levels
		for _, info := range []*mesos.FrameworkInfo{fewer, g.frameworkInfo(framework)} {
			g.send(framework, &scheduler.Call{Type: scheduler.Call_UPDATE_FRAMEWORK.Enum(), UpdateFramework: &scheduler.Call_UpdateFramework{FrameworkInfo: info}})
		}
	},
	"SUBSCRIBE again": func(g *grower) {
		framework, _ := g.next()
		if g.random.IntN(2) == 0 {
			g.step(StreamClosed{Framework: framework, Stream: g.m.frameworks.get(framework).Stream})
		}
		g.subscribe(g.frameworkInfo(framework))
	},
	"report the total": func(g *grower) { g.reportTotal(g.agent().reported) },
	"deactivate the agent": func(g *grower) {
		g.step(DeactivateAgent{Agent: g.agentID})
		g.step(ReactivateAgent{Agent: g.agentID})
	},
	"reregister": func(g *grower) {
		chunks := g.report()
		g.step(AgentGone{Conn: g.conn})
		g.reregister(chunks)
	},
}

// destructiveMoves come last.
var destructiveMoves = map[string]func(*grower){
	"fail over": func(g *grower) {
		chunks := g.report()
		g.cfg.ID, g.cfg.Epoch = "next-"+g.cfg.ID, g.cfg.Epoch+1
		g.elect()
		g.reregister(chunks)
		for _, id := range g.frameworks {
			g.subscribe(g.frameworkInfo(id))
		}
	},
	"TEARDOWN": func(g *grower) {
		framework, _ := g.next()
		tasks := slices.Collect(g.m.State().Tasks(framework))
		g.send(framework, &scheduler.Call{Type: scheduler.Call_TEARDOWN.Enum()})
		for _, t := range stretch(g.random, tasks, 10) {
			g.say(g.conn, update(framework, g.agentID, t.ID, 1, mesos.TaskState_TASK_KILLED, mesos.TaskState_TASK_KILLED))
		}
	},
	"reregister without some tasks": func(g *grower) {
		chunks := g.report()
		g.reregister(slices.Delete(chunks, 1, min(len(chunks)-1, 1+repeats)))
	},
	"drain": func(g *grower) {
		g.step(DrainAgent{Agent: g.agentID})
		g.advance(time.Second)
	},
}

// play makes all moves in a random order. The tenant collects offers again before each.
func (g *grower) play(all map[string]func(*grower)) {
	names := slices.Sorted(maps.Keys(all))
	for _, i := range g.random.Perm(len(names)) {
		g.holdOffers()
		g.doing = names[i]
		all[names[i]](g)
	}
}

func repeated(op func() *mesos.Offer_Operation) (ops []*mesos.Offer_Operation) {
	for range repeats {
		ops = append(ops, op())
	}
	return ops
}

func destroying(volumes ...*mesos.Resource) *mesos.Offer_Operation {
	return &mesos.Offer_Operation{Type: mesos.Offer_Operation_DESTROY.Enum(), Destroy: &mesos.Offer_Operation_Destroy{Volumes: volumes}}
}

func (g *grower) acceptAny(ops ...*mesos.Offer_Operation) {
	framework, role := g.next()
	g.acceptAll(framework, role, ops...)
}

func (g *grower) declineAll(framework string) {
	var ids []string
	for o := range g.m.offersOf.all(framework) {
		ids = append(ids, o.ID)
	}
	g.send(framework, &scheduler.Call{Type: scheduler.Call_DECLINE.Enum(), Decline: &scheduler.Call_Decline{OfferIds: offerIDs(ids...)}})
}

func (g *grower) smallTasks(text string) *mesos.Offer_Operation {
	var tasks []*mesos.TaskInfo
	for range repeats {
		tasks = append(tasks, command(g.name(), g.agentID, text))
	}
	return accepting(nil, tasks...).GetAccept().GetOperations()[0]
}

func (g *grower) resizeVolumes() {
	var ops []*mesos.Offer_Operation
	for i, v := range stretch(g.random, wire.ToMesos(g.agent().Free.PersistentVolumes(), refined), 20) {
		op := &mesos.Offer_Operation{Type: mesos.Offer_Operation_GROW_VOLUME.Enum(), GrowVolume: &mesos.Offer_Operation_GrowVolume{
			Volume: v, Addition: wire.ToMesos(g.space("1"), refined)[0],
		}}
		if i%2 == 0 {
			op = &mesos.Offer_Operation{Type: mesos.Offer_Operation_SHRINK_VOLUME.Enum(), ShrinkVolume: &mesos.Offer_Operation_ShrinkVolume{
				Volume: v, Subtract: &mesos.Value_Scalar{Value: new(1.0)},
			}}
		}
		ops = append(ops, op)
	}
	g.acceptAny(ops...)
}

// endTasks ends up to n tasks of a framework, and an executor.
func (g *grower) endTasks(n int) {
	framework := g.m.tasksOn.first(g.agentID).Framework
	var acks []*scheduler.Call
	for _, t := range stretch(g.random, slices.Collect(g.m.State().Tasks(framework)), n) {
		g.send(framework, &scheduler.Call{Type: scheduler.Call_KILL.Enum(), Kill: &scheduler.Call_Kill{TaskId: &mesos.TaskID{Value: &t.ID}}})
		g.say(g.conn, update(framework, g.agentID, t.ID, 1, mesos.TaskState_TASK_KILLED, mesos.TaskState_TASK_KILLED))
		acks = append(acks, acking(g.agentID, t.ID, 1))
	}
	g.send(framework, acks[0], acks[1:]...)
	if e := g.m.executorsOn.first(g.agentID); e != nil {
		g.say(g.conn, &linkv1.ExecutorExited{FrameworkId: e.Framework, ExecutorId: e.ID})
	}
}

// report returns the agent's registration. The first chunk describes the agent and the frameworks, and each task and executor has its own.
func (g *grower) report() []*linkv1.Register {
	first := registering(g.agentInfo(), nil)
	first.Last, first.TotalResources = false, encodeAll(g.agent().reported)
	chunks := []*linkv1.Register{first}
	for _, u := range g.agent().Uses {
		if f := g.m.frameworks.get(u.Framework); f != nil {
			first.FrameworkInfos = append(first.FrameworkInfos, f.Encoded)
		}
	}
	for t := range g.m.tasksOn.all(g.agentID) {
		chunks = append(chunks, &linkv1.Register{Tasks: []*linkv1.Task{
			{FrameworkId: t.Framework, TaskInfo: t.Encoded, LatestState: int32(mesos.TaskState_TASK_RUNNING)},
		}})
	}
	for e := range g.m.executorsOn.all(g.agentID) {
		chunks = append(chunks, &linkv1.Register{Executors: []*linkv1.Executor{{FrameworkId: e.Framework, ExecutorInfo: e.Encoded}}})
	}
	return append(chunks, &linkv1.Register{Last: true})
}

func (g *grower) reregister(chunks []*linkv1.Register) {
	g.conn = g.connect("h1")
	for _, chunk := range chunks {
		g.say(g.conn, chunk)
	}
	g.registered(g.conn)
}
