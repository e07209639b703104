package master

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/mezzo-cluster/mezzo/sdk/mesos/mesosjson"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
)

// maxBody is the size of the largest call that the API accepts.
const maxBody = 16 << 20

// FuzzGrownCalls grows a random list or string of a valid call, and some of the lists around it, up to a size. The call
// may have to wait for another one, so that it starts in the middle of a step. The rig checks each step's budget.
func FuzzGrownCalls(f *testing.F) {
	for seed := range uint64(100) {
		f.Add(seed, uint32(128<<10))
	}
	for seed := range uint64(4) {
		f.Add(seed, uint32(maxBody))
	}
	f.Fuzz(func(t *testing.T, seed uint64, size uint32) {
		random := rand.New(rand.NewPCG(seed, 0))
		r := newRig(t, func(c *Config) { c.OfferTimeout = time.Hour })
		stream, id, calls := r.validCalls(oneOf(random, 1, 1, maxOffers-1))
		var fields []*growable
		for _, call := range calls {
			fields = append(fields, growables(call, call.ProtoReflect(), nil)...)
		}
		chosen := oneOf(random, fields...)
		for g := chosen; g != nil; g = g.within {
			if g == chosen || random.IntN(2) == 0 {
				g.grow(oneOf(random, 2, maxGroup, MaxRoles, maxBody, maxBody), int(min(size, maxBody)))
				t.Logf("grew %s; the call has %d bytes", g.field.FullName(), proto.Size(g.call))
			}
		}
		r.stepOn(Call{Framework: id, Stream: stream, Call: &scheduler.Call{
			Type: scheduler.Call_DECLINE.Enum(), Decline: &scheduler.Call_Decline{OfferIds: make([]*mesos.OfferID, random.IntN(1000))},
		}})
		r.stepOn(Call{Framework: id, Stream: stream, Call: chosen.call, Constraints: constraintsIn(chosen.call), Reply: 1})
		for r.m.Unfinished() {
			r.did, r.streams[stream] = nil, nil
			r.stepOn(TimerFired{ID: TimerID{Kind: TimerWork}})
		}
		r.check()
		if _, answered := r.replies[1]; !answered {
			t.Fatal("the call got no reply")
		}
	})
}

// All tasks of a group are checked in one step, so they share the limit of a single task.
func TestGroupOfLargeTasks(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	stream, id, calls := r.validCalls(1)
	for _, call := range calls {
		for _, g := range growables(call, call.ProtoReflect(), nil) {
			if g.field.Name() == "resources" && g.within != nil && g.within.field.Name() == "tasks" {
				g.grow(5000, maxBody)
				g.within.grow(3, maxBody)
				r.call(id, stream, call)
			}
		}
	}
	if got := r.lastStatus(stream).GetMessage(); !strings.Contains(got, "Task group uses too many resources") {
		t.Errorf("the last task is told %q", got)
	}
}

func oneOf[T any](random *rand.Rand, of ...T) T { return of[random.IntN(len(of))] }

// validCalls subscribes a framework that has a task, an operation and some offers, and returns calls that it can make.
func (r *rig) validCalls(offers int) (stream StreamID, id string, calls []*scheduler.Call) {
	conn, agent := r.agent("h1")
	info := tenant("")
	stream, id = r.subscribe(info)
	kept := reservedFor("cpus:0.1", "", "eng/web")
	offer := func(text string) []string { return []string{r.mustOffer(id, "eng/web", agent, text)} }
	r.call(id, stream, accepting(offer("cpus:1"), command("old", agent, "cpus:1")))
	r.say(conn, update(id, agent, "old", 1, mesos.TaskState_TASK_RUNNING, mesos.TaskState_TASK_RUNNING))
	r.call(id, stream, acceptingOps(offer("cpus:1"), reserving("old", kept)))
	r.say(conn, operationEnded(r.ordered(conn)[0], finished, 1))
	held := offer("cpus:6;mem:4096;disk:100;ports:[31000-31999]")
	for len(held) < offers {
		held = append(held, offer("mem:1")...)
	}
	calls = []*scheduler.Call{
		acceptingOps(held, reserving("r", kept), unreserving("u", kept)), acking(agent, "old", 1), ackingOperation(agent, "old", 1),
	}
	names := strings.NewReplacer("AGENT", `"agent_id":{"value":"`+agent+`"}`, "SELF", id,
		"OFFERS", `"offer_ids":[{"value":"`+strings.Join(held, `"},{"value":"`)+`"}]`)
	for _, text := range callTexts {
		call := &scheduler.Call{}
		if err := mesosjson.Unmarshal([]byte(names.Replace(text)), call); err != nil {
			r.t.Fatalf("%s: %v", text, err)
		}
		calls = append(calls, call)
	}
	return stream, id, calls
}

const (
	cpusText   = `{"name":"cpus","type":"SCALAR","scalar":{"value":0.01}}`
	labelsText = `"labels":{"labels":[{"key":"k","value":"v"}]}`
	taskText   = `"name":"t","task_id":{"value":"t"},AGENT,"resources":[` + cpusText + `]`
	ownText    = `"executor_id":{"value":"e"},"resources":[` + cpusText + `,{"name":"mem","type":"SCALAR","scalar":{"value":32}},
		{"name":"disk","type":"SCALAR","scalar":{"value":1}},{"name":"ports","type":"RANGES","ranges":{"range":[{"begin":31000,"end":31000}]}}]`
	acceptText = `{"type":"ACCEPT","accept":{OFFERS,"operations":[`
)

var callTexts = []string{
	acceptText + `{"type":"LAUNCH","launch":{"task_infos":[{` + taskText + `,` + labelsText + `,
		"command":{"value":"true","arguments":["a"],"uris":[{"value":"/a"}],"environment":{"variables":[{"name":"A","value":"a"}]}},
		"container":{"type":"MESOS","volumes":[{"container_path":"a","host_path":"b","mode":"RW"}],"network_infos":[{"name":"n"}]}}]}}]}}`,
	acceptText + `{"type":"LAUNCH","launch":{"task_infos":[{` + taskText + `,"executor":{` + ownText + `,"command":{"value":"true"}}}]}}]}}`,
	acceptText + `{"type":"LAUNCH_GROUP","launch_group":{"executor":{"type":"DEFAULT",` + ownText + `},"task_group":{"tasks":[{` + taskText + `}]}}}]}}`,
	`{"type":"DECLINE","decline":{OFFERS}}`,
	`{"type":"REVIVE","revive":{"roles":["eng/web"]}}`,
	`{"type":"SUPPRESS","suppress":{"roles":["eng/web"]}}`,
	`{"type":"KILL","kill":{"task_id":{"value":"old"},AGENT}}`,
	`{"type":"SHUTDOWN","shutdown":{"executor_id":{"value":"old"},AGENT}}`,
	`{"type":"MESSAGE","message":{"executor_id":{"value":"old"},AGENT,"data":"YQ=="}}`,
	`{"type":"RECONCILE","reconcile":{"tasks":[{"task_id":{"value":"old"},AGENT}]}}`,
	`{"type":"RECONCILE_OPERATIONS","reconcile_operations":{"operations":[{"operation_id":{"value":"old"},AGENT}]}}`,
	`{"type":"REQUEST","request":{"requests":[{AGENT,"resources":[` + cpusText + `]}]}}`,
	`{"type":"UPDATE_FRAMEWORK","update_framework":{"suppressed_roles":["ops"],"framework_info":{"id":{"value":"SELF"},"user":"root",
		"name":"x","checkpoint":true,"roles":["ops"],"capabilities":[{"type":"MULTI_ROLE"}],` + labelsText + `}}}`,
}

// growable is a list, a string or bytes in a call.
type growable struct {
	call   *scheduler.Call
	of     protoreflect.Message
	field  protoreflect.FieldDescriptor
	within *growable // the nearest list around it, or nil
}

// growables returns what can grow in a message. In lists and maps, it only looks at the last element.
func growables(call *scheduler.Call, m protoreflect.Message, within *growable) (all []*growable) {
	for i := range m.Descriptor().Fields().Len() {
		f := m.Descriptor().Fields().Get(i)
		g := &growable{call, m, f, within}
		switch {
		case !m.Has(f):
		case f.IsMap():
			last := protoreflect.ValueOfString("").MapKey()
			m.Get(f).Map().Range(func(key protoreflect.MapKey, _ protoreflect.Value) bool {
				if key.String() >= last.String() {
					last = key
				}
				return true
			})
			all = append(all, growables(call, m.Get(f).Map().Get(last).Message(), within)...)
		case f.IsList() && f.Message() != nil:
			list := m.Get(f).List()
			all = append(append(all, g), growables(call, list.Get(list.Len()-1).Message(), g)...)
		case f.Message() != nil:
			all = append(all, growables(call, m.Get(f).Message(), within)...)
		case f.Kind() == protoreflect.StringKind || f.Kind() == protoreflect.BytesKind:
			all = append(all, g)
		}
	}
	return all
}

// grow repeats the last element or a byte until there are n of them, or the call has about that size.
func (g *growable) grow(n, size int) {
	room := max(0, size-proto.Size(g.call))
	switch v := g.of.Get(g.field); {
	case g.field.IsList():
		last := v.List().Get(v.List().Len() - 1)
		for i := 1; i < n; i++ {
			next, takes := numbered(last, i)
			if room -= takes + 2; room < 0 {
				return
			}
			v.List().Append(next)
		}
	case g.field.Kind() == protoreflect.StringKind:
		g.of.Set(g.field, protoreflect.ValueOfString(v.String()+strings.Repeat("x", min(n, room))))
	default:
		g.of.Set(g.field, protoreflect.ValueOfBytes(bytes.Repeat([]byte("x"), min(n, room))))
	}
}

// numbered returns a copy of a list's element, and its size. Names that must be unique get the number.
func numbered(v protoreflect.Value, number int) (next protoreflect.Value, size int) {
	if s, ok := v.Interface().(string); ok {
		s = fmt.Sprint(s, number)
		return protoreflect.ValueOfString(s), len(s)
	}
	m := proto.Clone(v.Message().Interface())
	switch m := m.(type) {
	case *mesos.TaskInfo:
		m.TaskId = taskID(fmt.Sprint(m.GetTaskId().GetValue(), number))
	case *mesos.Offer_Operation:
		if m.GetId() != nil {
			withOperationID(fmt.Sprint(m.GetId().GetValue(), number), m)
		}
	}
	return protoreflect.ValueOfMessage(m.ProtoReflect()), proto.Size(m)
}
