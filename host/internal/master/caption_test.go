package master

import (
	"encoding/binary"
	"fmt"
	"testing"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

func TestCaption(t *testing.T) {
	t.Parallel()
	info := command("t", "a", "cpus:1")
	info.Name = new("web")
	info.Labels = &mesos.Labels{Labels: []*mesos.Label{{Key: new("a"), Value: new("1")}, {Key: new("b")}, {Key: new("c")}}}
	name, labels := (&Task{Encoded: encode(info)}).Caption(2)
	if got, want := fmt.Sprintf("%s %q", name, labels), `web [["a" "1"] ["b" ""]]`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestFirstTimestamp(t *testing.T) {
	task := &Task{}
	if _, ok := task.FirstTimestamp(); ok {
		t.Error("a task without statuses has a timestamp")
	}
	labels := &mesos.Labels{}
	for range 1000 {
		labels.Labels = append(labels.Labels, &mesos.Label{Key: new("")})
	}
	for _, at := range []float64{1.5, 2.5} {
		one := encode(&mesos.TaskStatus{Timestamp: &at, Labels: labels})
		task.statuses = append(binary.AppendUvarint(task.statuses, uint64(len(one))), one...)
	}
	var got float64
	if n := testing.AllocsPerRun(10, func() { got, _ = task.FirstTimestamp() }); got != 1.5 || n > 100 {
		t.Errorf("got %g with %g allocations", got, n)
	}
}
