//go:build linux

package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"google.golang.org/protobuf/proto"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// inOtherRuntime is a shell command that fails in an ordinary container.
const inOtherRuntime = "test -e /.mezzo-first"

// killRuntimePlugin kills isolator-oci.
func killRuntimePlugin(t *testing.T, a *cluster.Agent) {
	t.Helper()
	p, err := isolatorNamed(a, "oci")
	if err != nil {
		t.Fatal(err)
	}
	p.send(t, syscall.SIGKILL)
}

// Exec, terminals, input, checks and secrets work in other runtimes, even after the plugin and the agent are killed.
func TestRuntimesExec(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{Isolators: withRuntimes(t, nil)})
	a, f, image := c.Agents[0], cluster.Subscribe(t, c), inImage(shellImage(t))
	interactive := func(t *mesos.TaskInfo) {
		t.Labels.Labels = append(t.Labels.Labels, &mesos.Label{Key: proto.String("mezzo.interactive"), Value: proto.String("true")})
	}
	runtimes := []string{"runc", "crun"}
	for _, name := range runtimes {
		f.Run(cluster.Shell("web-"+name, stayUp, byRuntime(name), image, healthCommand(inOtherRuntime+" && test ! -e /sick"),
			secretVariable("PASSWORD", secretValue("in-a-variable")), secretFile("/key", secretValue("in-a-file"))),
			cluster.Shell("plain-"+name, "exec head -c 2097152", byRuntime(name), cluster.User("nobody"), interactive))
		f.AwaitHealth("web-"+name, true)
		f.Await("plain-"+name, mesos.TaskState_TASK_RUNNING)
	}
	checkHidden(t, c, "in-a-variable", "in-a-file")
	killRuntimePlugin(t, a)
	a.Kill()
	c.Restart(a)
	for _, name := range runtimes {
		web, plain := "web-"+name, "plain-"+name
		r := c.Mezzo("exec", "-e", "A=b", plain, "--", "sh", "-c", inOtherRuntime+` && echo $A $(id -un) *out; echo wrong >&2; exit 3`)
		if r != (cluster.Result{Stdout: "b nobody stdout\n", Stderr: "wrong\n", Status: 3}) {
			t.Error(name, r)
		}
		mustSay(t, c.Mezzo("exec", "--user", "daemon", plain, "--", "sh", "-c", "id -un >&2; kill -9 $$"), 137, "daemon")
		mustSay(t, c.Mezzo("exec", "--user", "nobody", web, "--", "sh", "-c", "echo $(id -u):$(id -g) $(pwd) >&2"), 0, "65534:65534 /mnt/mesos/sandbox")
		mustSay(t, c.Mezzo("exec", web, "--", "sh", "-c", "echo $PASSWORD $(cat /key) >&2"), 0, "in-a-variable in-a-file")
		mustSay(t, c.Mezzo("exec", web, "--", "missing"), 1, "missing")
		mustEcho(t, c, 2<<20, "exec", "-i", web, "--", "cat")
		mustEcho(t, c, 2<<20, "attach", plain)
		f.End(plain, "STARTING RUNNING FINISHED")

		term := cluster.InTerminal(t, c.Cmd(t, "exec", "-it", "-e", "PS1=ready>", web, "--", "sh"))
		useShell(term)
		term.Type("touch /sick\r")
		f.AwaitHealth(web, false)
		f.Kill(web, 0)
		term.Exits(137)
		f.Await(web, mesos.TaskState_TASK_KILLED)
	}
	awaitNoRuntimeState(t, a)
}

// A task group runs in the runtime that its tasks ask for. The tasks share volumes, are checked and stopped
// individually, and outlive the plugin and the agent.
func TestRuntimesTaskGroups(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{Allocator: quickOffers, Isolators: withRuntimes(t, nil)})
	a, f, image, nobody := c.Agents[0], storing(t, c), inImage(shellImage(t)), cluster.User("nobody")
	if err := os.Chmod(filepath.Dir(c.Dir), 0o755); err != nil { // with volumes and no image, the user must be able to reach the sandbox
		t.Fatal(err)
	}
	for _, name := range []string{"runc", "crun"} {
		pod, runtime, writer, reader := cluster.DefaultExecutor("pod-"+name), byRuntime(name), "writer-"+name, "reader-"+name
		f.LaunchGroup(pod, cluster.Shell(writer, "echo hello >shared/t; mv shared/t shared/file; "+stayUp, runtime, inParent(), nobody, healthCommand("test -e shared/file")),
			cluster.Shell(reader, inOtherRuntime+" && until cat shared/file; do sleep 0.1; done", image, inParent(), nobody))
		if s := f.AwaitStatus(writer, "is healthy", func(s *mesos.TaskStatus) bool { return s.GetHealthy() || cluster.Terminal(s.GetState()) }); !s.GetHealthy() {
			t.Fatalf("%v: %s", s, c.Mezzo("logs", "--stderr", writer))
		}
		f.End(reader, "STARTING RUNNING FINISHED")
		killRuntimePlugin(t, a)
		a.Kill()
		c.Restart(a)
		mustSay(t, c.Mezzo("exec", writer, "--", "sh", "-c", "cat shared/file >&2"), 0, "hello")

		data := dbVolume("data-"+name, 10)
		f.MustOperate(f.OfferWith(), cluster.Reserve(cluster.Disk(10, dbRole)), cluster.Create(data))
		for id, line := range map[string]string{"first-": "touch data-" + name + "/x", "second-": "touch data-" + name + "/y"} {
			f.Operate(f.OfferWith(data), &mesos.Offer_Operation{Type: mesos.Offer_Operation_LAUNCH_GROUP.Enum(), LaunchGroup: &mesos.Offer_Operation_LaunchGroup{
				Executor: pod, TaskGroup: &mesos.TaskGroupInfo{Tasks: []*mesos.TaskInfo{cluster.Shell(id+name, line, cluster.Using(data))}},
			}})
			f.End(id+name, "STARTING RUNNING FINISHED")
		}
		f.Kill(writer, -1)
		if s := f.Await(writer, mesos.TaskState_TASK_KILLED); s.GetMessage() != "Command terminated with signal Terminated" {
			t.Errorf("%s: %v", name, s)
		}
		f.ExecutorEnds("pod-"+name, 0)
	}
	f.LaunchGroup(cluster.DefaultExecutor("mixed"), cluster.Sleeper("ordinary"), cluster.Shell("other", "true", byRuntime("runc")))
	if s := f.Await("other", mesos.TaskState_TASK_FAILED); !strings.Contains(s.GetMessage(), "the label runtime=runc") {
		t.Errorf("a task that needs a runtime in an ordinary group: %v", s)
	}
	awaitNoRuntimeState(t, a)
}

// Without labels, the image of a group's first task decides which runtime the group uses.
func TestRuntimesGroupByImage(t *testing.T) {
	t.Parallel()
	crun, err := exec.LookPath("crun")
	if err != nil {
		t.Fatalf("%v: run make deps", err)
	}
	c := cluster.Start(t, cluster.Site{Allocator: quickOffers, Isolators: withRuntimes(t, map[string]string{"all": fmt.Sprintf("path = %q\nimages = [\"*\"]", crun)})})
	f, image := cluster.Subscribe(t, c), inImage(shellImage(t))
	f.LaunchGroup(cluster.DefaultExecutor("pod"), cluster.Shell("first", inOtherRuntime, image), cluster.Shell("second", inOtherRuntime, image))
	f.End("first", "STARTING RUNNING FINISHED")
	f.End("second", "STARTING RUNNING FINISHED")
	f.LaunchGroup(cluster.DefaultExecutor("plain"), cluster.Shell("ordinary", "! "+inOtherRuntime))
	f.End("ordinary", "STARTING RUNNING FINISHED")
	awaitNoRuntimeState(t, c.Agents[0])
}
