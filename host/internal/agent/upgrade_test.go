package agent

import (
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/record"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/runstore"
)

// TestUpgrade recovers a run store that an agent wrote in the first version of the records. Each of its tasks was in
// another state when the agent was killed.
func TestUpgrade(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS("testdata/run-v1")); err != nil {
		t.Fatal(err)
	}
	store, found, err := runstore.Open(dir, runstore.Options{Instance: "i1", Boot: "b1", Strict: true})
	if err != nil {
		t.Fatal(err)
	}
	if err := store.Close(); err != nil {
		t.Fatal(err)
	}
	contents, errs := record.Read(found.Values)
	if len(errs) > 0 || len(contents.Tasks) != 6 {
		t.Fatalf("%d tasks, errors %v", len(contents.Tasks), errs)
	}
	container := func(task string) string {
		return contents.Executors[record.ExecutorID{Framework: "f1", ID: task}].Container
	}

	r := newRig(t, func(c *Config) { c.Random = rand.New(rand.NewPCG(3, 4)) }) // not the ids of that agent again
	r.values, r.durable = found.Values, testAgent
	var running []containerizer.Recovered
	for _, task := range []string{"running", "started", "killed"} {
		running = append(running, containerizer.Recovered{ID: container(task), State: containerizer.Running, Pid: 42})
	}
	r.start(running...)
	r.register()
	var sent []string
	for _, e := range describeAll(r.log) {
		if strings.HasPrefix(e, "update") || strings.HasPrefix(e, "register") || strings.HasPrefix(e, "kill") {
			sent = append(sent, e)
		}
	}
	want := []string{
		"kill terminated", "register tasks=6 last=true", "update failed TASK_FAILED",
		"update killed TASK_KILLING", "update launching TASK_LOST REASON_AGENT_RESTARTED",
		"update refused TASK_ERROR REASON_TASK_INVALID", "update started TASK_STARTING",
	}
	if !slices.Equal(sent, want) {
		t.Errorf("got %q\nwant %q", sent, want)
	}

	// The tasks end, and nothing is left except their sandboxes.
	r.exited(container("running"), 0)
	r.exited(container("started"), 0)
	r.pass(time.Hour)
	r.exited(container("killed"), 9)
	r.register()
	for _, task := range []string{"running", "started", "killed", "failed", "launching", "refused"} {
		for range 4 { // updates at most
			r.ack(task)
		}
	}
	if left, errs := record.Read(r.values); len(errs) > 0 || len(left.Tasks)+len(left.Executors)+len(left.Frameworks) > 0 || len(left.Containers) != 6 {
		t.Errorf("left %d tasks, %d executors, %d frameworks and %d containers; errors %v", len(left.Tasks), len(left.Executors),
			len(left.Frameworks), len(left.Containers), errs)
	}
	r.pass(r.a.cfg.GCDelay)
	removed := 0
	for _, e := range r.log {
		if box, ok := e.(RemoveSandbox); ok {
			r.step(SandboxRemoved{Directory: box.Directory})
			removed++
		}
	}
	if left, _ := record.Read(r.values); removed != 6 || len(left.Containers) != 0 {
		t.Errorf("%d sandboxes removed, %d containers left", removed, len(left.Containers))
	}
}
