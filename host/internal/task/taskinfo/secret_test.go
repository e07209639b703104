package taskinfo_test

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/mezzo-cluster/mezzo/host/internal/task/taskinfo"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// fill sets every field of a message, and gives each secret another value. It returns how many there are.
func fill(m protoreflect.Message, depth, n int) int {
	if s, ok := m.Interface().(*mesos.Secret); ok {
		s.Type, s.Value = mesos.Secret_VALUE.Enum(), &mesos.Secret_Value{Data: fmt.Appendf(nil, "hidden-%d", n)}
		return n + 1
	}
	if c, ok := m.Interface().(*mesos.Credential); ok {
		c.Principal, c.Secret = proto.String("someone"), proto.String("hidden-old")
		return n
	}
	fields := m.Descriptor().Fields()
	for i := 0; i < fields.Len() && depth > 0; i++ {
		f := fields.Get(i)
		switch {
		case f.IsMap() && f.MapValue().Message() != nil:
			v := m.NewField(f).Map().NewValue()
			n = fill(v.Message(), depth-1, n)
			m.Mutable(f).Map().Set(protoreflect.ValueOfString("key").MapKey(), v)
		case f.IsMap() || f.Message() == nil:
		case f.IsList():
			n = fill(m.Mutable(f).List().AppendMutable().Message(), depth-1, n)
		default:
			n = fill(m.Mutable(f).Message(), depth-1, n)
		}
	}
	return n
}

// No secret stays in a task, wherever Mesos's messages can have one, and each comes back to its place.
func TestTakeAndGive(t *testing.T) {
	t.Parallel()
	const depth = 9
	task := &mesos.TaskInfo{}
	count := fill(task.ProtoReflect(), depth, 0)
	whole := encode(t, task)
	taken := taskinfo.TakeSecrets(task)
	if len(taken) != count || count < 10 {
		t.Errorf("%d secrets are taken from %d", len(taken), count)
	}
	if rest := encode(t, task); bytes.Contains(rest, []byte("hidden")) {
		t.Errorf("the task still has secrets: %q", rest[bytes.Index(rest, []byte("hidden"))-20:][:40])
	}
	if err := taskinfo.GiveSecrets(task, taken); err != nil {
		t.Fatal(err)
	}
	for _, image := range []*mesos.Image{task.GetContainer().GetMesos().GetImage(), task.GetExecutor().GetContainer().GetMesos().GetImage()} {
		if image.GetDocker().GetCredential().Secret != nil {
			t.Error("the old credentials are back")
		}
	}
	restored := encode(t, task)
	for n := range count {
		if value := fmt.Appendf(nil, "hidden-%d", n); !bytes.Contains(whole, value) || !bytes.Contains(restored, value) {
			t.Errorf("secret %s is lost", value)
		}
	}
	if err := taskinfo.GiveSecrets(task, taken[1:]); err == nil {
		t.Error("a missing secret isn't noticed")
	}
}

func encode(t *testing.T, m proto.Message) []byte {
	t.Helper()
	b, err := proto.MarshalOptions{AllowPartial: true, Deterministic: true}.Marshal(m)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// The master takes secrets in its loop. This test isn't parallel, because it counts allocations.
func TestVolumesWithoutSecretsAllocateNothing(t *testing.T) {
	task := &mesos.TaskInfo{Container: &mesos.ContainerInfo{Volumes: slices.Repeat([]*mesos.Volume{{}}, 1000)}}
	if n := testing.AllocsPerRun(1, func() { taskinfo.TakeSecrets(task) }); n > 100 {
		t.Errorf("got %.0f allocations for 1,000 volumes", n)
	}
}
