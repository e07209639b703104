package sim

import (
	"fmt"
	"log/slog"
	"maps"
	"reflect"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/mezzo-cluster/mezzo/host/internal/agent"
	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/host/internal/master"
)

func masterTimer(k master.TimerKind) string { return "master " + k.String() }

func agentTimer(k agent.TimerKind) string { return "agent " + k.String() }

// traceEvent counts an event, and adds it to the trace. machine is "master" or "agent".
func (w *world) traceEvent(who, machine string, event any) {
	w.cover.hit("event", machine+" "+reflect.TypeOf(event).Name())
	w.trace.begin(who, "<-").typed("event", event).end()
}

// traceEffect is like traceEvent, for an effect.
func (w *world) traceEffect(who, machine string, effect any) {
	w.cover.hit("effect", machine+" "+reflect.TypeOf(effect).Name())
	w.trace.begin(who, "->").typed("effect", effect).end()
}

// typed adds the name of a struct's type, and its fields.
func (t *tracer) typed(key string, value any) *tracer {
	v := reflect.Indirect(reflect.ValueOf(value))
	t.str(key, v.Type().Name())
	if v.Kind() == reflect.Struct {
		t.fields(v)
	}
	return t
}

// fields adds a struct's exported fields.
func (t *tracer) fields(v reflect.Value) {
	for i := range v.NumField() {
		if field := v.Field(i); field.CanInterface() && !field.IsZero() {
			t.value(v.Type().Field(i).Name, field)
		}
	}
}

// value adds a value in a form that is the same in each run of a seed. So it shows no addresses, and sorts maps.
func (t *tracer) value(key string, v reflect.Value) {
	if t.known(key, v.Interface()) {
		return
	}
	switch v.Kind() {
	case reflect.Struct:
		t.fields(v)
	case reflect.Interface:
		t.typed(key, v.Interface())
	case reflect.Pointer:
		if !v.IsNil() {
			t.value(key, v.Elem())
		}
	case reflect.Slice:
		for i := range v.Len() {
			t.value(key, v.Index(i))
		}
	case reflect.Map:
		t.entries(key, v)
	case reflect.Func, reflect.Chan:
	default:
		t.str(key, fmt.Sprint(v))
	}
}

func (t *tracer) entries(key string, m reflect.Value) {
	values := map[string]reflect.Value{}
	for k, v := range m.Seq2() {
		values[fmt.Sprint(key, ".", k)] = v
	}
	for _, k := range slices.Sorted(maps.Keys(values)) {
		t.value(k, values[k])
	}
}

// known adds a value whose type has a shorter form than its fields, and reports whether it has one.
func (t *tracer) known(key string, value any) bool {
	switch v := value.(type) {
	case nil:
	case string:
		t.str(key, v)
	case []byte:
		t.data(v)
	case time.Time:
		t.dur(key, v.Sub(epochStart))
	case slog.Attr:
		t.str(v.Key, v.Value.String())
	case *linkv1.ToMaster:
		toMaster(t, v)
	case *linkv1.ToAgent:
		toAgent(t, v)
	case proto.Message:
		t.str(key, typeOf(v.ProtoReflect())).message(v)
	case error:
		t.str(key, v.Error())
	case fmt.Stringer:
		t.str(key, v.String())
	default:
		return false
	}
	return true
}

// typeOf returns the type of a call, an event or an operation, such as ACCEPT. For other messages, it returns "".
func typeOf(m protoreflect.Message) string {
	field := m.Descriptor().Fields().ByName("type")
	if field == nil || field.Enum() == nil {
		return ""
	}
	if name := field.Enum().Values().ByNumber(m.Get(field).Enum()); name != nil {
		return string(name.Name())
	}
	return m.Get(field).String()
}

// toMaster adds a message from an agent.
func toMaster(t *tracer, m *linkv1.ToMaster) *tracer {
	switch b := m.GetBody().(type) {
	case *linkv1.ToMaster_Register:
		t.str("say", "register").num("tasks", uint64(len(b.Register.GetTasks())))
	case *linkv1.ToMaster_Update:
		t.str("say", "update").str("framework", b.Update.GetFrameworkId()).str("task", b.Update.GetExecutorId()).
			num("latest", uint64(b.Update.GetLatestState())) //nolint:gosec // states are small numbers
	default:
		t.str("say", fmt.Sprintf("%T", b))
	}
	return t.message(m)
}

// toAgent adds a message from a master.
func toAgent(t *tracer, m *linkv1.ToAgent) *tracer {
	switch b := m.GetBody().(type) {
	case *linkv1.ToAgent_Registered:
		t.str("say", "registered").str("agent", b.Registered.GetAgentId())
	case *linkv1.ToAgent_KillTask:
		t.str("say", "kill").str("task", b.KillTask.GetTaskId())
	case *linkv1.ToAgent_Acknowledge:
		t.str("say", "acknowledge").str("task", b.Acknowledge.GetTaskId()).data(b.Acknowledge.GetUuid())
	default:
		t.str("say", fmt.Sprintf("%T", b))
	}
	return t.num("epoch", m.GetEpoch()).message(m)
}
