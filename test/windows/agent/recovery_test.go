//go:build windows

package agent

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/windows/registry"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// survive checks that tasks outlast the agent, and that the next one learns how they have ended and can kill them.
func survive(r rig, end func()) {
	t := r.T
	r.launch(actor("stays", "polite"), actor("ends", "wait", filepath.Join(r.a.Dir, "done")))
	stays, ends := r.process("stays"), r.process("ends")
	end()
	cluster.Write(t, r.a.Dir, "done", "")
	ends.Wait()
	r.c.Restart()
	expect(t, "the message", r.End("ends", "STARTING RUNNING FAILED").GetMessage(), "Command exited with status 3")
	expect(t, "the other task runs", stays.Running(), true)
	r.Kill("stays", time.Hour)
	r.End("stays", "STARTING RUNNING KILLED")
	expect(t, "the other task runs", stays.Running(), false)
}

func TestAgentKilled(t *testing.T) {
	t.Parallel()
	r := start(t, cluster.Site{})
	survive(r, r.a.Kill)
}

func TestCtrlC(t *testing.T) {
	t.Parallel()
	for name, site := range map[string]cluster.Site{"mezzo-agent": {}, "mezzo agent": {CommandLine: true}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := start(t, site)
			survive(r, r.a.Stop)
		})
	}
}

// Tasks outlast a stop of the service. With control code 128, the agent ends them and leaves the cluster.
func TestService(t *testing.T) {
	t.Parallel()
	r := start(t, cluster.Site{Service: true})
	survive(r, r.a.Stop)
	contains(t, r.a.Output(), "agent stopping; containers keep running")

	r.launch(actor("last", "polite"))
	last := r.process("last")
	r.a.Control(128)
	expect(t, "the agent's exit code", r.a.Wait(), 0)
	expect(t, "the task runs", last.Running(), false)
	until(t, "the master forgets the agent", func() bool { l, err := r.c.Listed(); return err == nil && l.ID == "" })
}

// If the service stops in the middle of launches, each task either runs once, or ends without having run.
func TestServiceStopsDuringLaunches(t *testing.T) {
	t.Parallel()
	r := start(t, cluster.Site{Service: true})
	asked, hungUp := make(chan bool, 9), make(chan bool, 9)
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, req *http.Request) {
		asked <- true
		<-req.Context().Done()
		hungUp <- true
	}))
	defer server.Close()
	defer server.CloseClientConnections()
	r.launch(cluster.Shell("fetching", "rem", cluster.Fetching(&mesos.CommandInfo_URI{Value: new(server.URL + "/slow")})))
	until(t, "the download begins", func() bool { return len(asked) > 0 })
	marks := cluster.Folder(t)
	var tasks []*mesos.TaskInfo
	for i := range 6 {
		tasks = append(tasks, cluster.Shell(fmt.Sprint(i), fmt.Sprintf(`echo run>>%s\%d`, marks, i)))
	}
	r.launch(tasks...)
	until(t, "a task starts", func() bool { return len(r.History("0")) > 0 })
	r.a.Stop()
	until(t, "the download ends", func() bool { return len(hungUp) > 0 })

	r.c.Restart()
	if s := r.ended("fetching"); s.GetState() == mesos.TaskState_TASK_FINISHED {
		t.Errorf("without its file: %v", s)
	}
	for i := range tasks {
		s := r.ended(fmt.Sprint(i))
		text, _ := os.ReadFile(filepath.Join(marks, fmt.Sprint(i)))
		if runs := strings.Count(string(text), "run"); runs > 1 || (runs == 1) != (s.GetState() == mesos.TaskState_TASK_FINISHED) {
			t.Errorf("task %d has run %d times: %v", i, runs, s)
		}
	}
	r.WholeOffer(4)
}

// After a reboot, the agent keeps its id and reports that its tasks are gone. The test ends all processes and changes the machine's
// count of boots, so it runs alone.
func TestReboot(t *testing.T) {
	key, _, err := registry.CreateKey(registry.LOCAL_MACHINE, `SYSTEM\CurrentControlSet\Control\Session Manager\Memory Management\PrefetchParameters`, registry.ALL_ACCESS)
	if err != nil {
		t.Fatal(err)
	}
	boots, _, _ := key.GetIntegerValue("BootId") // Wine has none
	count := func(n uint64) {
		if err := key.SetDWordValue("BootId", uint32(n)); err != nil {
			t.Fatal(err)
		}
	}
	count(boots)
	t.Cleanup(func() { count(boots); _ = key.Close() })
	r := start(t, cluster.Site{})
	before, _ := r.c.Listed()
	r.launch(actor("task", "stubborn"))
	task := r.process("task")
	r.a.Kill()
	cluster.Watch(t, int(r.Latest("task").GetContainerStatus().GetExecutorPid())).Kill()
	task.Wait() // nobody holds its job object any more
	count(boots + 1)

	r.c.Restart()
	after, _ := r.c.Listed()
	expect(t, "the agent's id", after.ID, before.ID)
	expect(t, "the task's state", r.ended("task").GetState(), mesos.TaskState_TASK_GONE)
	r.finish(cluster.Shell("next", "rem"))
}
