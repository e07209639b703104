package agentapi

import (
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/internal/container/stdin"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

func TestAsksForInput(t *testing.T) {
	yes, no := &mesos.Label{Key: new(stdin.Label), Value: new("true")}, &mesos.Label{Key: new(stdin.Label)}
	other := &mesos.Label{Key: new("other"), Value: new("true")}
	for _, container := range []*mesos.ContainerInfo{nil, {}, {TtyInfo: &mesos.TTYInfo{}}} {
		for _, labels := range [][]*mesos.Label{nil, {other}, {yes, other}, {yes, no}, {no, yes}} {
			info := &mesos.TaskInfo{Container: container, Labels: &mesos.Labels{Labels: labels}}
			encoded, err := proto.MarshalOptions{AllowPartial: true}.Marshal(info)
			if err != nil {
				t.Fatal(err)
			}
			var got bool
			allocations := testing.AllocsPerRun(100, func() { got = asksForInput(encoded) })
			if want := container.GetTtyInfo() != nil || stdin.Wanted(info.GetLabels()); got != want || allocations > 0 {
				t.Errorf("%v: got %t with %v allocations, want %t with none", info, got, allocations, want)
			}
		}
	}
}
