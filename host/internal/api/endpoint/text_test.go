package endpoint

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/agent"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/executor"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/master"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/resourceprovider"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
)

type fieldPath []protoreflect.FieldDescriptor

// stringPaths returns the paths to all strings in a type of message. A map has a path for its keys and others for its values.
func stringPaths(of protoreflect.MessageDescriptor, at fieldPath) (all []fieldPath) {
	for i := range of.Fields().Len() {
		f := of.Fields().Get(i)
		switch path := append(slices.Clone(at), f); {
		case slices.Contains(at, f):
		case f.Message() != nil:
			all = append(all, stringPaths(f.Message(), path)...)
		case f.Kind() == protoreflect.StringKind:
			all = append(all, path)
		}
	}
	return all
}

// set sets the string at the end of a path. In a list, it's the second item.
func (p fieldPath) set(m protoreflect.Message, text protoreflect.Value) {
	switch f := p[0]; {
	case f.IsMap() && p[1] == f.MapKey():
		m.Mutable(f).Map().Set(text.MapKey(), m.Mutable(f).Map().NewValue())
	case f.IsMap() && len(p) == 2:
		m.Mutable(f).Map().Set(f.MapKey().Default().MapKey(), text)
	case f.IsMap():
		p[2:].set(m.Mutable(f).Map().Mutable(f.MapKey().Default().MapKey()).Message(), text)
	case f.IsList():
		list := m.Mutable(f).List()
		if list.Append(list.NewElement()); len(p) == 1 {
			list.Append(text)
		} else {
			p[1:].set(list.AppendMutable().Message(), text)
		}
	case len(p) > 1:
		p[1:].set(m.Mutable(f).Message(), text)
	default:
		m.Set(f, text)
	}
}

// The test finds the fields by their descriptors, so it covers new ones too.
func TestEveryStringHasALimit(t *testing.T) {
	t.Parallel()
	text := strings.Repeat("x", maxString+1)
	for _, call := range []proto.Message{&scheduler.Call{}, &master.Call{}, &agent.Call{}, &executor.Call{}, &resourceprovider.Call{}} {
		for _, path := range stringPaths(call.ProtoReflect().Descriptor(), nil) {
			last, limit := path[len(path)-1], maxString
			if strings.HasSuffix(string(last.Parent().Name()), "ID") {
				limit = maxID
			}
			for length, want := range map[int]bool{limit: true, limit + 1: limit == maxString && slices.ContainsFunc(path, mayBeLong)} {
				m := call.ProtoReflect().New()
				path.set(m, protoreflect.ValueOfString(text[:length]))
				if err := checkStrings(m, false); (err == nil) != want {
					t.Errorf("%s in %s with %d bytes: got %v, want accepted = %v", last.FullName(), path[0].FullName(), length, err, want)
				}
			}
		}
	}
}

func TestLongStringsInCalls(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("x", 1<<20)
	launch := func(task *mesos.TaskInfo) proto.Message {
		task.Name, task.TaskId, task.AgentId = &long, &mesos.TaskID{Value: new("t")}, &mesos.AgentID{Value: new("a")}
		return &scheduler.Call{Accept: &scheduler.Call_Accept{Operations: []*mesos.Offer_Operation{{
			Launch: &mesos.Offer_Operation_Launch{TaskInfos: []*mesos.TaskInfo{task}},
		}}}}
	}
	status := &mesos.TaskStatus{TaskId: &mesos.TaskID{Value: new("t")}, State: mesos.TaskState_TASK_FAILED.Enum(), Message: &long}
	framework, id := &mesos.FrameworkID{Value: new("f")}, &mesos.ExecutorID{Value: new("e")}
	for n, tt := range []struct {
		call proto.Message
		want string
	}{
		{launch(&mesos.TaskInfo{Command: &mesos.CommandInfo{User: &long}}), "400 CommandInfo.user has 1048576 bytes; the limit is 131072"},
		{launch(&mesos.TaskInfo{Data: []byte(long), Labels: &mesos.Labels{Labels: []*mesos.Label{{Key: new("k"), Value: &long}}}}), "<nil>"},
		{launch(&mesos.TaskInfo{Command: &mesos.CommandInfo{Value: &long, Arguments: []string{long}, Environment: &mesos.Environment{
			Variables: []*mesos.Environment_Variable{{Name: new("A"), Value: &long}},
		}}}), "<nil>"},
		{&executor.Call{FrameworkId: framework, ExecutorId: id, Update: &executor.Call_Update{Status: status}}, "<nil>"},
		{&executor.Call{FrameworkId: framework, ExecutorId: id, Subscribe: &executor.Call_Subscribe{
			UnacknowledgedUpdates: []*executor.Call_Update{{Status: status}},
		}}, "<nil>"},
	} {
		for _, media := range []Media{Protobuf, JSON} {
			body, err := Encode(media, tt.call)
			if err == nil {
				err = decodeCall(media, body, tt.call.ProtoReflect().New().Interface(), maxFloats)
			}
			if got := fmt.Sprint(err); got != tt.want {
				t.Errorf("call %d in %s: got %s, want %s", n, media, got, tt.want)
			}
		}
	}
}
