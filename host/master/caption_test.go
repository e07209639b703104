package master

import (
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
