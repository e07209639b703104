package agent

import (
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/internal/conversion"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	executorv1 "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/executor"
	"github.com/mezzo-cluster/mezzo/sdk/oversubscription"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// disturbances leave the tenant's tasks running.
var disturbances = map[string]func(*tenant){
	"operations":      (*tenant).churn,
	"reconnect":       (*tenant).reconnect,
	"subscribe again": func(x *tenant) { x.eachExecutor(func(e *executor) { x.subscribe(e.container.id, nil) }) },
	"scheduler subscribes": func(x *tenant) {
		for _, f := range x.a.sortedFrameworks() {
			x.send(fromMaster(&linkv1.ToAgent{Body: &linkv1.ToAgent_UpdateFramework{UpdateFramework: &linkv1.UpdateFramework{FrameworkInfo: f.info, Subscribed: true}}}))
		}
	},
	"repeat updates": func(x *tenant) { x.wait(minResend) },
	"preemption": func(x *tenant) { // the tenant has nothing revocable, but the agent has to find that out
		var all []oversubscription.Preemption
		for _, id := range sortedKeys(x.containers) {
			all = append(all, oversubscription.Preemption{Container: id})
		}
		x.send(Estimated{Preempt: all})
	},
	"machine changes": func(x *tenant) {
		few, _ := resource.Parse("cpus:100;mem:10000000;disk:10;ports:[2000-60000]", "*") // too few for the reservations
		x.send(ResourcesChanged{Total: few})
		x.send(ResourcesChanged{Total: x.cfg.Resources})
	},
}

// endings end most of the tenant's tasks, or leave that to the teardown that follows.
var endings = map[string]func(*tenant){
	"containers exit": func(x *tenant) {
		x.eachExecutor(func(e *executor) { x.exit(e.container.id) })
		for _, id := range sortedKeys(x.containers) {
			x.exit(id)
		}
	},
	"restart, then kill": func(x *tenant) {
		x.restart()
		x.answer(0)
		x.killAll()
	},
	"catch up": func(x *tenant) { x.answer(0) },
	"kill":     (*tenant).killAll,
	"all finish in one SUBSCRIBE": func(x *tenant) {
		x.eachExecutor(func(e *executor) {
			var updates []*executorv1.Call_Update
			for _, t := range e.tasks {
				updates = append(updates, x.update(t.id, mesos.TaskState_TASK_FINISHED))
			}
			x.subscribe(e.container.id, updates)
		})
	},
	"resizes fail": func(x *tenant) { // only those that are under way
		x.eachExecutor(func(e *executor) {
			x.send(Resized{Container: e.container.id, Err: "no", Overdrawn: x.random.IntN(2) == 0})
		})
	},
	"shut down executors": func(x *tenant) {
		x.eachExecutor(func(e *executor) {
			x.send(fromMaster(&linkv1.ToAgent{Body: &linkv1.ToAgent_ShutdownExecutor{ShutdownExecutor: &linkv1.ShutdownExecutor{
				FrameworkId: e.framework.id, ExecutorId: e.id,
			}}}))
		})
	},
	"teardown": (*tenant).teardown,
	"agent shuts down": func(x *tenant) {
		x.send(fromMaster(&linkv1.ToAgent{Body: &linkv1.ToAgent_Shutdown{Shutdown: &linkv1.Shutdown{}}}))
		x.answer(acknowledgements)
		x.restart()
	},
	"drain": func(x *tenant) {
		x.send(fromMaster(&linkv1.ToAgent{Body: &linkv1.ToAgent_Drain{Drain: &linkv1.Drain{Config: encode(&mesos.DrainConfig{MarkGone: new(true)})}}}))
		x.send(fromMaster(&linkv1.ToAgent{Body: &linkv1.ToAgent_Drain{Drain: &linkv1.Drain{}}}))
	},
	"containers are gone after a restart": func(x *tenant) {
		clear(x.containers)
		x.restart()
	},
}

// play lets the tenant grow once for each of the given endings. Before the first one, all disturbances happen in random order.
func (x *tenant) play(ends ...string) {
	x.doing = "reserve"
	x.reserve()
	names := sortedKeys(disturbances)
	x.random.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
	for _, end := range ends {
		x.doing = "grow"
		x.grow()
		for _, x.doing = range names {
			disturbances[x.doing](x)
			x.answer(x.slow)
		}
		if names, x.doing = nil, "catch up"; len(ends) > 1 && x.random.IntN(2) == 0 {
			x.answer(0)
		}
		x.doing = end
		endings[end](x)
		x.answer(pick(x.random, 0, acknowledgements))
		x.doing += ", then teardown"
		x.teardown()
		for n := 0; len(x.a.frameworks) > 0; n++ {
			if n == 100 {
				x.t.Fatalf("%s: the frameworks never end", x.doing)
			}
			x.wait(time.Minute)
			x.answer(0)
		}
	}
}

// reserve makes the tenant's reservations and volumes. It leaves some of the room for churn.
func (x *tenant) reserve() {
	for room, n := masterReserved*15/16, 0; n < max(x.reservations, x.volumes); n++ {
		if r := x.reservedCPUs(n); n < x.reservations && r.Size() <= room {
			x.cpus, room = append(x.cpus, r), room-r.Size()
		}
		if v := x.volume(n); n < x.volumes && v.Size() <= room {
			x.disks, room = append(x.disks, v), room-v.Size()
		}
	}
	for _, r := range append(x.disks, x.cpus...) {
		for _, op := range x.toMake(r) {
			x.apply(op)
		}
	}
	x.answer(0)
}

// toMake returns the operations that make reservations and volumes from unreserved resources.
func (x *tenant) toMake(all ...resource.Resource) []*mesos.Offer_Operation {
	var plain, spaces, volumes []resource.Resource
	for _, r := range all {
		if r.Shared {
			volumes = append(volumes, r)
		}
		r = conversion.Space(r)
		spaces = append(spaces, r)
		r.Reservations = nil
		plain = append(plain, r)
	}
	ops := []*mesos.Offer_Operation{{Type: mesos.Offer_Operation_RESERVE.Enum(), Reserve: &mesos.Offer_Operation_Reserve{
		Source: x.encodeResources(x.role(), plain...), Resources: x.encodeResources(x.role(), spaces...),
	}}}
	if len(volumes) > 0 {
		ops = append(ops, &mesos.Offer_Operation{Type: mesos.Offer_Operation_CREATE.Enum(), Create: &mesos.Offer_Operation_Create{
			Volumes: x.encodeResources(x.role(), volumes...),
		}})
	}
	return ops
}

// apply sends an operation, and returns its size.
func (x *tenant) apply(op *mesos.Offer_Operation) int {
	id := x.newID()
	op.Id = &mesos.OperationID{Value: &id}
	m := &linkv1.ApplyOperation{Operation: &linkv1.Operation{Uuid: []byte(id), FrameworkId: "f0", Info: encode(op)}, TotalNumber: x.a.link.totals}
	x.send(fromMaster(&linkv1.ToAgent{Body: &linkv1.ToAgent_ApplyOperation{ApplyOperation: m}}))
	return len(m.Operation.Info)
}

// churn creates and removes reservations and volumes. It queues as many operations as the master allows.
func (x *tenant) churn() {
	port := ports(portsForTasks+1, 1)
	port.Reservations = x.reservation(0)[:1]
	all := []resource.Resource{port}
	for room, n := (masterReserved-x.a.reserved.Size())/pick(x.random, 1, 8), 1000; ; n++ {
		r := pick(x.random, x.volume, x.reservedCPUs)(n)
		r.Reservations = r.Reservations[x.refinements:]                             // one UNRESERVE undoes it
		if room -= r.Size(); room < port.Size() || x.labels > 16 && len(all) > 20 { // long lists of labels count as many parts
			break
		}
		all = append(all, r)
	}
	ops := x.toMake(all...)
	undo := &mesos.Offer_Operation{Type: mesos.Offer_Operation_UNRESERVE.Enum(), Unreserve: &mesos.Offer_Operation_Unreserve{Resources: ops[0].Reserve.Resources}}
	if len(ops) > 1 {
		ops = append(ops, &mesos.Offer_Operation{Type: mesos.Offer_Operation_DESTROY.Enum(), Destroy: &mesos.Offer_Operation_Destroy{Volumes: ops[1].Create.Volumes}})
	}
	ops = append(ops, undo)
	for n, size := 0, 0; n+len(ops) <= masterPending/4 && size < masterPendingBytes; n += len(ops) {
		for _, op := range ops {
			size += x.apply(op)
		}
	}
}

// grow launches tasks until the tenant has enough, or the agent has no room for more.
func (x *tenant) grow() {
	x.usage = usage{seen: map[[3]int]bool{}}
	defer x.answer(x.slow)
	for number, tasks := 0, 0; tasks < x.tasks && (x.kind == commandTasks || number < masterExecutors*x.frameworks); number++ {
		e := x.newExecutor(number)
		for e.tasks < x.perExecutor && tasks+e.tasks < x.tasks && (e.tasks == 0 || x.kind != commandTasks) {
			x.send(fromMaster(x.nextLaunch(e)))
			if x.refused() {
				return
			}
			if x.slow == 0 || e.tasks <= x.perGroup {
				x.answer(x.slow)
			}
		}
		tasks += e.tasks
	}
}

// refused reports whether the last step has refused tasks for lack of room. The tenant's launches are otherwise valid.
func (x *tenant) refused() bool {
	for _, e := range x.did {
		if s := statusIn(e); terminal(s.GetState()) {
			if !strings.Contains(s.GetMessage(), "of the agent's memory") {
				x.t.Fatalf("launch refused: %.300s", s.GetMessage())
			}
			return true
		}
	}
	return false
}

// eachExecutor calls do for each custom or default executor that has a container.
func (x *tenant) eachExecutor(do func(*executor)) {
	for _, f := range x.a.sortedFrameworks() {
		for _, e := range f.currentExecutors() {
			if e.container != nil {
				do(e)
			}
		}
	}
}

func (x *tenant) killAll() {
	for _, f := range x.a.sortedFrameworks() {
		for _, id := range sortedKeys(f.tasks) {
			x.send(fromMaster(&linkv1.ToAgent{Body: &linkv1.ToAgent_KillTask{KillTask: &linkv1.KillTask{FrameworkId: f.id, TaskId: id}}}))
		}
	}
}

func (x *tenant) teardown() {
	for _, id := range sortedKeys(x.a.frameworks) {
		x.send(fromMaster(&linkv1.ToAgent{Body: &linkv1.ToAgent_ShutdownFramework{ShutdownFramework: &linkv1.ShutdownFramework{FrameworkId: id}}}))
	}
}
