package master

import (
	"strings"
	"testing"
)

// However long a framework's description has become, a new leader counts its tasks for their role.
func TestTasksOfAnOverlongFrameworkCount(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	conn, agent := r.agent("h1")
	stream, id := r.subscribe(of("mallory", ""))
	r.call(id, stream, accepting([]string{r.mustOffer(id, "*", agent, "cpus:3")}, command("t", agent, "cpus:3")))
	info := of("mallory", id)
	info.User = new(strings.Repeat("u", maxReportedFramework))
	report := r.reportOf(conn, agent, "h1", info)
	r.failOver()
	r.say(r.connect("instance-h1"), report)
	if got := r.mirror.uses[agent+"/"+id].Amount("cpus").Float(); got != 3 {
		t.Fatalf("the allocator counts %v cpus, want 3", got)
	}
	if n := len(r.m.frameworks.get(id).Encoded); n > briefSize {
		t.Errorf("the master keeps a description of %d bytes", n)
	}
	if decodeFramework(encode(of(info.GetUser(), id))) != nil {
		t.Error("the master accepts a principal of any length")
	}
}
