//go:build windows

package hcs

import (
	"cmp"
	"context"
	"encoding/base64"
	"fmt"
	"io/fs"
	"math"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/Microsoft/hcsshim/computestorage"
	"golang.org/x/sys/windows"
	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/internal/container/stdin"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/recordio"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/agent"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// The tests in this file use only a real agent's API, so they also run on Windows. There, MEZZO_TEST_IMAGE is a base image.

// site is an agent with the plugin, and a framework.
type site struct {
	*cluster.Framework
	standIn standIn // only under Wine
	c       *cluster.Cluster
	api     cluster.AgentAPI
	image   string
}

func startSite(t *testing.T) site {
	t.Helper()
	var s site
	if cluster.UnderWine() {
		s.standIn, s.image = newStandIn(t), publish(t, build)
		s.c = cluster.Start(t, cluster.Site{Env: []string{"HCS_STAND_IN=" + s.standIn.dir}, Plugins: `plugin "isolator" "hcs" { env = ["HCS_STAND_IN"] }`})
	} else {
		s.c, s.image = cluster.Start(t, cluster.Site{Agent: `launch_timeout = "15m"`, Plugins: `plugin "isolator" "hcs" {}`}), os.Getenv("MEZZO_TEST_IMAGE")
		t.Cleanup(func() { removeLayers(s.c.Agent) })
		pull := exec.Command(cluster.Path(t, "mezzo"), "--master", s.c.Address, "run", "--constraint", "hostname="+s.c.Agent.Name,
			"--cpus", "1", "--mem", "512", "--image", s.image, "--", "ver")
		if out, err := pull.CombinedOutput(); err != nil { // without a timeout
			t.Fatalf("%v: %s", err, out)
		}
	}
	s.Framework, s.api = s.c.Subscribe(), cluster.AgentAPI{T: t, Address: s.c.Agent.Address}
	return s
}

// removeLayers removes what not even administrators can delete as files.
func removeLayers(a *cluster.Agent) {
	all, _ := filepath.Glob(filepath.Join(a.WorkDir(), `plugins\isolator-hcs\layers\*`))
	for _, l := range all {
		_ = computestorage.DestroyLayer(context.Background(), l) // the test fails if its folder stays
	}
}

// task returns a task that runs this program in a container, with 0.5 CPUs and 256 MB. more is JSON that is merged into it.
func (s site) task(id, what, more string) *mesos.TaskInfo {
	s.T.Helper()
	task, other := inImage(s.T, id, s.image, cluster.Resources(cluster.Scalar("cpus", 0.5), cluster.Scalar("mem", 256))), &mesos.TaskInfo{}
	task.Command.Arguments = acting(what)[1:]
	check(s.T, cluster.JSON.Unmarshal(fmt.Appendf(nil, `{"name": %q, "task_id": {"value": %[1]q}, "agent_id": {"value": "any"}, %s}`, id, more), other))
	other.AgentId = nil
	proto.Merge(task, other)
	return task
}

func (s site) output(task, file string) string { return s.SandboxFile(s.c.Agent, task, file) }

// send sends input. An empty text ends it.
func (s site) send(container string, texts ...string) {
	s.T.Helper()
	for _, text := range texts {
		message := fmt.Sprintf(`{"type": "DATA", "data": {"type": "STDIN", "data": %q}}`, base64.StdEncoding.EncodeToString([]byte(text)))
		s.api.Must(cluster.InputRecords(container, message), http.StatusOK, "")
	}
}

func (s site) resize(container string, rows, columns int) {
	s.T.Helper()
	message := fmt.Sprintf(`{"type": "CONTROL", "control": {"type": "TTY_INFO", "tty_info": {"window_size": {"rows": %d, "columns": %d}}}}`, rows, columns)
	s.api.Must(cluster.InputRecords(container, message), http.StatusOK, "")
}

const secretVariable = `{"name": "FROM_TASK", "type": "SECRET", "secret": {"type": "VALUE", "value": {"data": "b3Blbi1zZXNhbWU="}}}`

// A container's input, secrets and COMMAND checks outlive the agent and the plugin.
func TestInputSecretsAndChecks(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	const commandCheck = `"check": {"type": "COMMAND", "delay_seconds": 0, "interval_seconds": 1, "timeout_seconds": 0, "command": {"command": {
		"value": "if exist ready if %%FROM_TASK:~0,4%%==open exit %%CODE%%", "environment": {"variables": [%s]}}}}`
	s.Launch(s.task("cat", "cat", fmt.Sprintf(`"labels": {"labels": [{"key": %q, "value": "true"}]}, "command": {"environment": {"variables": [%s]}}, `+
		commandCheck, stdin.Label, secretVariable, `{"name": "CODE", "value": "300"}`)))
	cat := s.ContainerOf("cat")
	expect(t, "the first check", s.AwaitCheck("cat").GetCommand().GetExitCode(), 0)
	long := strings.Repeat("more than a pipe holds,", 6000)
	s.send(cat, "before,", long)

	s.c.Agent.Kill()
	s.c.Restart()
	sandboxes, _ := filepath.Glob(filepath.Join(s.c.Agent.WorkDir(), `slaves\*\frameworks\*\executors\cat\runs\*-*`))
	cluster.Write(t, sandboxes[0], "ready", "")
	s.AwaitStatus("cat", "is checked again", func(u *mesos.TaskStatus) bool { return u.GetCheckStatus().GetCommand().GetExitCode() == 300 })
	check(t, filepath.WalkDir(filepath.Join(s.c.Agent.WorkDir(), `plugins\isolator-hcs\containers`), func(path string, _ fs.DirEntry, err error) error {
		expect(t, path+" has the secret", strings.Contains(read(path), "open-sesame"), false)
		return err
	}))
	s.send(cat, "after", "")
	expect(t, "the message", s.End("cat", "STARTING RUNNING FAILED").GetMessage(), "Command exited with status 9")
	expect(t, "stdout is the input", s.output("cat", "stdout") == "before,"+long+"after", true)
	contains(t, s.output("cat", "stderr"), "open-sesame")

	s.Launch(s.task("leaks", "cat", fmt.Sprintf(commandCheck, secretVariable)))
	contains(t, s.End("leaks", "FAILED").GetMessage(), "checks with secrets")
	s.Launch(s.task("file", "cat", `"container": {"type": "DOCKER", "volumes": [{"container_path": "key", "mode": "RO",
		"source": {"type": "SECRET", "secret": {"type": "VALUE", "value": {"data": "b3Blbi1zZXNhbWU="}}}}]}`))
	contains(t, s.End("file", "FAILED").GetMessage(), "secrets in files")
}

// A task in a group can't have an image, and is told so.
func TestTaskGroupIsRefused(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	task := cluster.Shell("member", "rem")
	task.Container = &mesos.ContainerInfo{}
	check(t, cluster.JSON.Unmarshal(fmt.Appendf(nil, `{"type": "MESOS", "mesos": {"image": {"type": "DOCKER", "docker": {"name": %q}}}}`, s.image), task.Container))
	s.LaunchGroup(cluster.DefaultExecutor("pod"), task)
	contains(t, s.Await("member", mesos.TaskState_TASK_FAILED).GetMessage(), "task group")
}

// A task and a command that a client runs in it have terminals, each with its own size.
func TestTerminals(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	s.Launch(s.task("shell", "console", `"container": {"type": "DOCKER", "tty_info": {"window_size": {"rows": 30, "columns": 100}}}`))
	shell := s.ContainerOf("shell")
	ask := func(line, want string) {
		t.Helper()
		s.send(shell, line+"\r")
		cluster.Eventually(t, "the task answers "+want, func() error {
			if screen := s.output("shell", "stdout"); !strings.Contains(screen, line+":"+want) {
				return fmt.Errorf("the screen has %q", screen)
			}
			return nil
		})
	}
	ask("first", "30x100")
	s.resize(shell, 40, 120)

	other, argv := shell+".other", acting("console")
	session := recordio.NewReader(s.api.Open(cluster.ContainerCall("LAUNCH_NESTED_CONTAINER_SESSION", other,
		fmt.Sprintf(`"command": {"shell": false, "value": %q, "arguments": [%[1]q, %q, %q]}`, argv[0], argv[1], argv[2]),
		`"container": {"type": "MESOS", "tty_info": {"window_size": {"rows": 25, "columns": 90}}}`)), 1<<20)
	defer time.AfterFunc(cluster.Timeout, s.c.Agent.Kill).Stop() // which ends the session
	s.resize(other, 50, 110)
	s.send(other, "second\r")
	for output := ""; !strings.Contains(output, "second:50x110"); {
		var message agent.ProcessIO
		record, err := session.Next()
		if err != nil {
			t.Fatalf("%v after %q", err, output)
		}
		check(t, cluster.JSON.Unmarshal(record, &message))
		output += string(message.GetData().GetData())
	}
	s.send(other, "quit\r")
	s.api.Must(cluster.ContainerCall("WAIT_NESTED_CONTAINER", other), http.StatusOK, `"exit_status":0`)

	ask("third", "40x120")
	s.send(shell, "quit\r")
	s.End("shell", "STARTING RUNNING FINISHED")
}

// A task's label chooses the isolation, and HCS gets that with the task's limits. Only Windows enforces them.
func TestIsolationAndLimits(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	share := math.Ceil(5000 / float64(windows.GetActiveProcessorCount(windows.ALL_PROCESSOR_GROUPS)))
	want := map[string][]string{
		"process": {`"HvPartition":false`, `"MemoryMaximumInMB":256,`, fmt.Sprintf(`"ProcessorMaximum":%g,`, share)},
		"hyperv":  {`"HvPartition":true`, `"MemoryMaximumInMB":1024,`, `"ProcessorCount":1,`, `"ProcessorMaximum":5000,`, `UtilityVM"`},
	}
	for id := range strings.FieldsSeq(cmp.Or(os.Getenv("MEZZO_TEST_ISOLATIONS"), "process hyperv")) {
		more := fmt.Sprintf(`"labels": {"labels": [{"key": "isolation", "value": %q}]}`, id)
		if id == "hyperv" {
			more += `, "limits": {"mem": {"value": 1024}}`
		}
		if cluster.UnderWine() {
			s.Launch(s.task(id, "nothing", more))
			s.End(id, "STARTING RUNNING FINISHED")
			contains(t, s.standIn.document("containers", s.ContainerOf(id)), want[id]...)
			continue
		}
		s.Launch(s.task(id, "greed", more))
		s.End(id, "STARTING RUNNING FINISHED")
		var allocated bool
		var cpus float64
		if _, err := fmt.Sscan(s.output(id, "stdout"), &allocated, &cpus); err != nil || allocated && id == "process" || cpus > 0.7 {
			t.Errorf("%s, with 0.5 CPUs: got 512 MB: %v, used %.2f CPUs (%v)", id, allocated, cpus, err)
		}
	}
}
