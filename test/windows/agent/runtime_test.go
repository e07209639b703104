//go:build windows

package agent

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// runtime waits until isolator-windows is ready with a PID other than before, and returns its process.
func (r rig) runtime(before int) (found *cluster.Process) {
	r.T.Helper()
	cluster.Eventually(r.T, "the runtime is ready", func() error {
		var all []struct {
			Name, State string
			PID         int
		}
		err := cluster.GetJSON(r.a.Address, "/plugins", &all)
		for _, p := range all {
			if p.Name == "windows" && p.State == "ready" && p.PID != before {
				found = cluster.Watch(r.T, p.PID)
				return nil
			}
		}
		return fmt.Errorf("%+v, %w", all, err)
	})
	return found
}

// Tasks keep running while the runtime is killed or replaced. They keep their exit codes, and can be entered and killed.
func TestRuntimeKilled(t *testing.T) {
	t.Parallel()
	r := start(t, cluster.Site{})
	r.launch(actor("outlives", "polite"), actor("ends", "wait", filepath.Join(r.a.Dir, "done")))
	stays, ends := r.process("outlives"), r.process("ends")
	first := r.runtime(0)
	first.Kill()
	cluster.Write(t, r.a.Dir, "done", "")
	expect(t, "the exit code", ends.Wait(), 3)
	expect(t, "the message", r.End("ends", "STARTING RUNNING FAILED").GetMessage(), "Command exited with status 3")

	second := r.runtime(first.PID)
	if reload := r.c.Mezzo("plugin", "reload", "isolator", "windows", "--agent", r.a.Address); reload.Status != 0 {
		t.Fatal(reload)
	}
	second.Wait()
	r.runtime(second.PID)
	r.finish(cluster.Shell("later", "rem"))
	if session := r.c.Mezzo("exec", "outlives", "--", "cmd", "/c", "exit 5"); session.Status != 5 {
		t.Error(session)
	}
	expect(t, "the other task runs", stays.Running(), true)
	r.Kill("outlives", time.Hour)
	r.End("outlives", "STARTING RUNNING KILLED")
	contains(t, r.stdout("outlives"), "interrupted")
}

// Without its runtime, an agent starts, but no task does.
func TestRuntimeMissing(t *testing.T) {
	t.Parallel()
	bin := cluster.Folder(t)
	install := func(program string) {
		text, err := os.ReadFile(cluster.Path(t, program))
		if err == nil {
			err = os.Rename(cluster.Write(t, bin, "part", string(text)), filepath.Join(bin, program+".exe"))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	for _, program := range []string{"mezzo-agent", "mezzo-init", "mezzo-fetch"} {
		install(program)
	}
	r := start(t, cluster.Site{Bin: bin, Agent: `launch_timeout = "5s"`})
	r.refuse(cluster.Shell("refused", "rem"), filepath.Join(bin, "isolator-windows.exe"))
	install("isolator-windows")
	r.runtime(0)
	r.launch(actor("works", "polite"))
	r.Await("works", mesos.TaskState_TASK_RUNNING)
}
