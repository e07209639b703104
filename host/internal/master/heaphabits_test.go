package master

import (
	"math/rand/v2"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"pgregory.net/rapid"

	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint/endpointtest"
	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/internal/encoding/protofield"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/mesosjson"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
	"github.com/mezzo-cluster/mezzo/sdk/resource/wire"
)

// idleRole is the role that a hoarder suppresses.
const idleRole = "idle"

// habits are the actions that a hoarder can repeat. Add one for each new call that leaves something in the master.
var habits = map[string]func(*hoarder){
	"subscribe":            (*hoarder).join,
	"subscribe with an ID": func(h *hoarder) { h.joinAs(h.name()) },
	"subscribe again": func(h *hoarder) {
		framework, _ := h.next()
		h.subscribe(h.description(framework), idleRole)
	},
	"subscribe and disconnect": func(h *hoarder) {
		if stream, id := h.subscribe(h.description("")); id != "" {
			h.step(StreamClosed{Framework: id, Stream: stream})
			h.frameworks = append(h.frameworks, id)
		}
	},
	"update": func(h *hoarder) {
		framework, role := h.next()
		h.send(framework, &scheduler.Call{Type: scheduler.Call_UPDATE_FRAMEWORK.Enum(), UpdateFramework: &scheduler.Call_UpdateFramework{
			FrameworkInfo: h.description(framework), SuppressedRoles: []string{idleRole}, OfferConstraints: someConstraints(role),
		}})
	},
	"suppress": func(h *hoarder) {
		framework, _ := h.next()
		h.send(framework, &scheduler.Call{Type: scheduler.Call_SUPPRESS.Enum(), Suppress: &scheduler.Call_Suppress{Roles: []string{idleRole}}})
	},
	"tear down": func(h *hoarder) {
		old := h.frameworks[0]
		if h.join(); len(h.frameworks) > 1 {
			h.step(Teardown{Framework: old})
			h.frameworks = h.frameworks[1:]
		}
	},
	"launch":      (*hoarder).launch,
	"launch many": func(h *hoarder) { h.acceptAny(h.smallTasks("mem:0.01")) },
	"launch on a new volume": func(h *hoarder) {
		create := h.creating(1, h.shared)[0]
		t := command(h.name(), h.agentID, smallText)
		t.Resources = append(t.Resources, proto.CloneOf(create.GetCreate().GetVolumes()[0]))
		variant := h.variant
		h.variant = 0 // a grown volume would no longer be the one in the task
		h.acceptAny(create)
		h.variant = variant
		h.acceptAny(accepting(nil, t).GetAccept().GetOperations()...)
	},
	"kill": func(h *hoarder) {
		if t := h.anyTask(); t != nil {
			h.send(t.Framework, &scheduler.Call{Type: scheduler.Call_KILL.Enum(), Kill: &scheduler.Call_Kill{TaskId: taskID(t.ID), KillPolicy: &mesos.KillPolicy{}}})
		}
	},
	"launch and end": func(h *hoarder) {
		if h.launch(); h.m.tasks.len() > 0 {
			h.endTasks(2)
		}
	},
	"report a status": (*hoarder).reportStatus,
	"reserve":         func(h *hoarder) { h.reserve(mustParse("mem:1"), 1, h.labels) },
	"reserve and unreserve": func(h *hoarder) {
		r, _ := sumOf(mustParse("mem:1"), h.takePorts(h.ranges)).PushReservation(reservation(h.levels[0], h.labels, h.seq))
		h.acceptAll(h.frameworks[0], h.levels[0], reserving(h.name(), r), unreserving(h.name(), r))
	},
	"create": func(h *hoarder) { h.acceptAny(h.creating(1, h.shared)...) },
	"destroy": func(h *hoarder) {
		if volumes := wire.ToMesos(h.agent().Free.PersistentVolumes(), refined); len(volumes) > 0 {
			h.acceptAny(withOperationID(h.name(), destroying(oneOf(h.random, volumes...))))
		}
	},
	"resize":      func(h *hoarder) { h.resizeVolumes() },
	"hold offers": func(h *hoarder) { h.step(Allocations{Generation: 1, Batch: h.scraps(1)}) },
	"decline": func(h *hoarder) {
		framework, _ := h.next()
		h.declineAll(framework)
	},
	"ask": func(h *hoarder) {
		framework, _ := h.next()
		for _, text := range callTexts {
			if !strings.Contains(text, "OFFERS") && !strings.Contains(text, "SELF") {
				text = strings.NewReplacer("AGENT", `"agent_id":{"value":"`+h.agentID+`"}`, "old", h.name()).Replace(text)
				h.send(framework, fromJSON(text, &scheduler.Call{}))
			}
		}
	},
}

func fromJSON[M proto.Message](text string, m M) M {
	if err := mesosjson.Unmarshal([]byte(text), m); err != nil {
		panic(err)
	}
	return m
}

func someConstraints(role string) *scheduler.OfferConstraints {
	return fromJSON(`{"role_constraints":{"`+role+`":{"groups":[{"attribute_constraints":[
		{"selector":{"attribute_name":"a"},"predicate":{"text_equals":{"value":"a"}}}]}]}}}`, &scheduler.OfferConstraints{})
}

// description is frameworkInfo with more parts that can grow.
func (h *hoarder) description(id string) *mesos.FrameworkInfo {
	info := h.frameworkInfo(id)
	info.Roles = slices.Concat(h.levels, h.subroles, []string{idleRole})
	proto.Merge(info, fromJSON(`{"user":"root","name":"x",`+labelsText+`,
		"offer_filters":{"e":{"min_allocatable_resources":{"quantities":[{"quantities":{"cpus":{"value":1}}}]}}}}`, &mesos.FrameworkInfo{}))
	return info
}

func (h *hoarder) join() { h.joinAs("") }

func (h *hoarder) joinAs(id string) {
	if _, id = h.subscribe(h.description(id), idleRole); id != "" {
		h.frameworks = append(h.frameworks, id)
	}
}

// launch launches a task that has a secret.
func (h *hoarder) launch() {
	framework, role := h.next()
	op := h.launching(role, 1)
	for _, t := range slices.Concat(op.GetLaunch().GetTaskInfos(), op.GetLaunchGroup().GetTaskGroup().GetTasks()) {
		t.Resources = append(t.Resources, h.pieces()...)
		if t.Data = []byte("a"); t.GetCommand() != nil {
			t.Command.Environment = fromJSON(`{"variables":[{"name":"A","type":"SECRET","secret":{"type":"VALUE","value":{"data":"YQ=="}}}]}`, &mesos.Environment{})
		}
	}
	h.acceptAll(framework, role, op)
}

// pieces returns scalars or adjacent ports, which the master merges.
func (h *hoarder) pieces() []*mesos.Resource {
	if h.split == 0 || h.variant%2 == 0 {
		return slices.Repeat(wire.ToMesos(mustParse("mem:0.001"), refined), h.split)
	}
	ports := &mesos.Value_Ranges{}
	for range 3 * h.split {
		h.port++
		ports.Range = append(ports.Range, &mesos.Value_Range{Begin: new(h.port), End: new(h.port)})
	}
	return []*mesos.Resource{{Name: new("ports"), Type: mesos.Value_RANGES.Enum(), Ranges: ports}}
}

// anyTask returns one of the tasks, or nil. It launches one if there are few.
func (h *hoarder) anyTask() *Task {
	if h.m.tasks.len() < 20 {
		h.launch()
	}
	if h.m.tasks.len() == 0 {
		return nil
	}
	return oneOf(h.random, slices.Collect(h.m.tasksOn.all(h.agentID))...)
}

// reportStatus sends a large status, as a custom executor can.
func (h *hoarder) reportStatus() {
	if t := h.anyTask(); t != nil {
		h.seq++
		u := update(t.Framework, h.agentID, t.ID, h.seq, mesos.TaskState_TASK_RUNNING, mesos.TaskState_TASK_RUNNING)
		u.Status = append(u.Status, encode(&mesos.TaskStatus{Data: make([]byte, h.padding.Bytes)})...)
		h.say(h.conn, u)
	}
}

// deliver grows and pads a copy of a call, and decodes it like the API. It returns nil if the API can't decode it.
func (h *hoarder) deliver(call *scheduler.Call) *scheduler.Call {
	if h.variant != 0 {
		call = proto.CloneOf(call)
		h.mutate(call)
	}
	decoded := &scheduler.Call{}
	parts, _ := protofield.Check(encode(call), call.ProtoReflect().Descriptor())
	length, err := h.padding.Deliver(h.calls, call, decoded)
	if h.work += parts + length>>10; err != nil {
		h.refusal = err.Error()
		return nil
	}
	return decoded
}

// mutate sets and grows a few fields of a call.
func (h *hoarder) mutate(call *scheduler.Call) {
	random := rand.New(rand.NewPCG(h.variant, 0))
	if all := endpointtest.Messages(call.ProtoReflect()); random.IntN(4) == 0 && len(all) > 1 {
		fillUnset(oneOf(random, all[1:]...), random.Int())
	}
	for range draw(random, 0, 1, 1, 2, 3) {
		all := slices.DeleteFunc(growables(call, call.ProtoReflect(), nil), func(g *growable) bool { // the master would only refuse the call
			return slices.Contains([]protoreflect.Name{"OfferID", "AgentID"}, g.of.Descriptor().Name()) ||
				slices.Contains([]protoreflect.Name{"offer_ids", "operations", "principal", "role"}, g.field.Name()) || g.field.FullName() == "mesos.v1.Resource.name"
		})
		if len(all) == 0 {
			return
		}
		g := oneOf(random, all...)
		n := draw(random, 240, 4000, 30_000, 30_000)
		if g.field.IsList() {
			n = draw(random, 2, 30, 200)
		}
		g.grow(n, linkv1.MaxFramework)
		h.grown[string(g.field.FullName())] = true
	}
}

// fillUnset sets a field that a message doesn't have yet, so that the test also covers fields that no habit sets.
func fillUnset(m protoreflect.Message, seed int) {
	full := rapid.Custom(func(t *rapid.T) protoreflect.Message {
		rapid.Bool().Draw(t, "anything") // rapid needs at least one draw
		full := m.New()
		fill(t, full, []string{"a"}, 2)
		return full
	}).Example(seed)
	fields := m.Descriptor().Fields()
	for i := range fields.Len() {
		if f := fields.Get((seed%fields.Len() + i) % fields.Len()); full.Has(f) && !m.Has(f) {
			m.Set(f, full.Get(f))
			return
		}
	}
}
