package master

import (
	"fmt"
	"strings"
	"testing"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

func TestRejectedTasksAreLoggedUpToALimit(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	_, agent := r.agent("h1")
	stream, id := r.subscribe(framework("x"))
	var tasks []*mesos.TaskInfo
	for n := range 150 {
		tasks = append(tasks, command(fmt.Sprint("large-", n), agent, "cpus:2"))
	}
	r.call(id, stream, accepting([]string{r.mustOffer(id, "*", agent, "cpus:1")}, tasks...))
	var lines []string
	for _, e := range r.did {
		if line, ok := e.(Log); ok && line.Msg == "task rejected" {
			lines = append(lines, fmt.Sprint(line.Attrs))
		}
	}
	statuses := r.statuses(stream)
	if len(statuses) != 150 || len(lines) != 100 {
		t.Fatalf("got %d statuses and %d lines, want 150 and 100", len(statuses), len(lines))
	}
	for _, want := range []string{id, "large-0", "REASON_TASK_INVALID", statuses[0].GetMessage()} {
		if !strings.Contains(lines[0], want) {
			t.Errorf("want %q in %s", want, lines[0])
		}
	}
}
