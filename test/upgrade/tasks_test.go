//go:build linux

package upgrade

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
	"github.com/mezzo-cluster/mezzo/test/leak"
	"github.com/mezzo-cluster/mezzo/test/promises/recorded"
)

// counting returns a line of shell that writes 1, 2, 3 and so on to its output and to a file. It exits with 3 once the sandbox has a file "end".
func counting(file string) string {
	return `i=0; until [ -e $MESOS_SANDBOX/end ]; do i=$((i+1)); echo $i; echo $i >>` + file + `; sleep 0.2; done; exit 3`
}

// counted returns the last number in a text of the form 1, 2, 3 and so on. It fails the test if a number is missing or repeated.
func counted(t *testing.T, what, text string) int {
	t.Helper()
	numbers := strings.Fields(text)
	for i, n := range numbers {
		if n != fmt.Sprint(i+1) {
			t.Fatalf("line %d of %s is %q", i+1, what, n)
		}
	}
	if len(numbers) == 0 {
		t.Fatalf("%s is empty", what)
	}
	return len(numbers)
}

// tasks holds the tasks that the team's framework started before the upgrade.
type tasks struct {
	*cluster.Framework

	site *site
	// first has the first process of each task that should be running.
	first map[string]leak.Process
}

func docker(image string) cluster.Change {
	return func(t *mesos.TaskInfo) {
		t.Container = &mesos.ContainerInfo{Type: mesos.ContainerInfo_DOCKER.Enum(), Docker: &mesos.ContainerInfo_DockerInfo{Image: &image}}
	}
}

// startTasks starts three tasks with an image and three without on each agent. Their names say how they will end.
func startTasks(s *site, image string) *tasks {
	f := cluster.NewFramework(s.T, s.Cluster, cluster.Capable(mesos.FrameworkInfo_Capability_MULTI_ROLE, mesos.FrameworkInfo_Capability_RESERVATION_REFINEMENT))
	f.Login, f.Info.Principal, f.Info.Roles = team, &team.Principal, []string{"eng/web"}
	f.Info.User, f.Info.FailoverTimeout = proto.String("nobody"), proto.Float64(3600)
	f.MustSubscribe()
	ts := &tasks{Framework: f, site: s, first: map[string]leak.Process{}}
	var ids []string
	for _, a := range s.Agents {
		var list []*mesos.TaskInfo
		for _, end := range []string{"entered", "killed", "unwatched"} {
			list = append(list, cluster.Shell(a.Name+"-plain-"+end, counting("count")),
				cluster.Shell(a.Name+"-image-"+end, counting("$MESOS_SANDBOX/count"), docker(image)))
		}
		for _, task := range list {
			ids = append(ids, task.GetTaskId().GetValue())
		}
		recorded.Must(s.T, f.Accept(f.Offer(func(o *mesos.Offer) bool { return o.GetHostname() == a.Name }), list...))
	}
	f.LaunchGroup(cluster.DefaultExecutor("pod"), cluster.Shell("nested-entered", counting("count")))
	ts.onVolume("persistent-entered", counting("orders/count"))
	for _, id := range append(ids, "nested-entered", "persistent-entered") {
		ts.first[id] = cluster.InitOf(s.T, f.Await(id, mesos.TaskState_TASK_RUNNING))
	}
	f.StepAside()
	return ts
}

// onVolume launches a task with the persistent volume.
func (ts *tasks) onVolume(id, line string) {
	space := cluster.Disk(10, "eng/web")
	space.Reservations[0].Principal = &operator.Principal
	volume := cluster.Volume("orders", space)
	volume.Disk.Persistence.Principal = &operator.Principal
	ts.Operate(ts.OfferWith(volume), cluster.Launch(cluster.Shell(id, line, cluster.Using(volume))))
}

// follow resubscribes the framework if the leader has changed or the subscription was closed.
func (ts *tasks) follow() {
	if ts.Address != ts.site.Address || ts.Closed() != nil {
		ts.Address = ts.site.Address
		ts.Resubscribe()
	}
}

// check fails the test unless the tasks have the same processes, and the leader lists them as running.
func (ts *tasks) check() {
	ts.T.Helper()
	ts.follow()
	var listed struct{ Tasks []struct{ ID, State string } }
	recorded.Must(ts.T, ts.site.Get("/tasks?limit=10000&framework_id="+ts.ID.GetValue(), &listed))
	states := map[string]string{}
	for _, task := range listed.Tasks {
		states[task.ID] = task.State
	}
	for id, before := range ts.first {
		if now := cluster.Look(ts.T, before.PID); now.Started != before.Started || now.State == "Z" {
			ts.T.Errorf("%s had the process %s, which is now %s", id, before, now)
		}
		if seen := cluster.States(ts.History(id)); seen != "STARTING RUNNING" || states[id] != "TASK_RUNNING" {
			ts.T.Errorf("%s has been %s, and the leader lists it as %q", id, seen, states[id])
		}
	}
}

// endUnwatched ends tasks of an agent that isn't running, and returns their IDs.
func (ts *tasks) endUnwatched(a *cluster.Agent) []string {
	ids := []string{a.Name + "-plain-unwatched", a.Name + "-image-unwatched"}
	for _, id := range ids {
		sandboxes, _ := filepath.Glob(filepath.Join(a.WorkDir(), "slaves/*/frameworks/*/executors", id, "runs/*"))
		if len(sandboxes) == 0 {
			ts.T.Fatalf("%s has no sandbox", id)
		}
		recorded.Must(ts.T, os.WriteFile(filepath.Join(sandboxes[0], "end"), nil, 0o644))
		cluster.Eventually(ts.T, id+" ends", func() error {
			left, _ := leak.Descendants(ts.first[id].PID)
			if len(left) > 0 {
				return fmt.Errorf("it still has %v", left)
			}
			return nil
		})
	}
	return ids
}

// exited checks that a task has reported its exit status, and that none of its output is missing. It returns the last
// number that the task printed.
func (ts *tasks) exited(id string) int {
	ts.T.Helper()
	delete(ts.first, id)
	if s := ts.End(id, "STARTING RUNNING FAILED"); !strings.Contains(s.GetMessage(), "exited with status 3") {
		ts.T.Errorf("%s has ended with %v", id, s)
	}
	return counted(ts.T, "the output of "+id, says(ts.T, ts.site.as(team, cluster.Suite.Bin).mezzo("logs", id)))
}

// finish ends the remaining tasks with `mezzo exec` or `mezzo kill`. It uses the earlier release's CLI for one agent's
// tasks, and the current CLI for the rest.
func (ts *tasks) finish() {
	rows := 0
	for id := range ts.first {
		u := ts.site.as(team, cluster.Suite.Bin)
		if strings.HasPrefix(id, "agent0") {
			u.bin = ts.site.release
		}
		if strings.HasSuffix(id, "killed") {
			says(ts.T, u.mezzo("kill", id))
			ts.End(id, "STARTING RUNNING KILLED")
			continue
		}
		user := "65534\n"
		if strings.Contains(id, "-image-") {
			user = "4321\n" // the image's USER
		}
		says(ts.T, u.mezzo("exec", id, "--", "id", "-u"), user)
		u.mezzo("exec", id, "--", "sh", "-c", "touch $MESOS_SANDBOX/end") // may fail, because the task can exit first and end the session
		if n := ts.exited(id); id == "persistent-entered" {
			rows = n
		}
	}
	ts.StepBack()
	ts.onVolume("reader", "cat orders/count")
	ts.End("reader", "STARTING RUNNING FINISHED")
	ts.StepAside()
	if n := counted(ts.T, "the persistent volume", says(ts.T, ts.site.as(team, ts.site.release).mezzo("logs", "reader"))); n != rows {
		ts.T.Errorf("the persistent volume has %d of %d rows", n, rows)
	}
}
