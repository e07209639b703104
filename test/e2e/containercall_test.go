//go:build linux

package e2e

import (
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/mesos/recordio"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/agent"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// Parts of calls about containers.
const (
	someResources = `"resources":[{"name":"cpus","type":"SCALAR","scalar":{"value":0.1}},{"name":"mem","type":"SCALAR","scalar":{"value":32}}]`
	aTerminal     = `"container":{"type":"MESOS","tty_info":{}}`
	allContainers = `{"type":"GET_CONTAINERS","get_containers":{"show_nested":true,"show_standalone":true}}`
)

func launchCall(name, line string, fields ...string) string {
	return cluster.ContainerCall("LAUNCH_CONTAINER", name, append(fields, cluster.Running(line))...)
}

func sessionCall(name, line string, fields ...string) string {
	return cluster.ContainerCall("LAUNCH_NESTED_CONTAINER_SESSION", name, append(fields, cluster.Running(line))...)
}

func typing(text string) string {
	return fmt.Sprintf(`{"type":"DATA","data":{"type":"STDIN","data":%q}}`, base64.StdEncoding.EncodeToString([]byte(text)))
}

// awaitOutput reads a stream of output up to a text.
func awaitOutput(t *testing.T, stream *recordio.Reader, text string) {
	t.Helper()
	for got := ""; !strings.Contains(got, text); {
		var m agent.ProcessIO
		record, err := stream.Next()
		if err != nil || cluster.JSON.Unmarshal(record, &m) != nil || m.GetControl() != nil {
			t.Fatalf("waiting for %q, got %q, and then %s %v", text, got, record, err)
		}
		got += string(m.GetData().GetData())
	}
}

func TestContainerCalls(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{})
	f := cluster.Subscribe(t, c)
	f.Run(cluster.Sleeper("task"))
	root := f.ContainerOf("task")
	for name, test := range map[string]func(cluster.AgentAPI, string){
		"nested": nestedCalls, "standalone": standaloneCalls, "streams": streamCalls, "invalid": invalidContainerCalls,
	} {
		t.Run(name, func(t *testing.T) { test(cluster.AgentAPI{T: t, Address: c.Agents[0].Address}, root) })
	}
	if got := f.SandboxFile(c.Agents[0], "task", "containers/five/stdout"); got != "five\n" {
		t.Errorf("the nested container's stdout is %q", got)
	}
	api := cluster.AgentAPI{T: t, Address: c.Agents[0].Address}
	api.Must(launchCall(root+".last", "sleep 1000"), 200, "")
	f.Kill("task", 0)
	api.Must(cluster.ContainerCall("WAIT_CONTAINER", root+".last"), 200, `"exit_status":9`)
	api.Must(launchCall("ends-with-the-cluster", "sleep 1000", someResources), 200, "")
}

// The texts are those of Mesos.
func nestedCalls(api cluster.AgentAPI, root string) {
	call, child := cluster.ContainerCall, root+".child"
	api.Must(call("LAUNCH_NESTED_CONTAINER", child, cluster.Running("sleep 1000")), 200, "")
	api.Must(call("LAUNCH_NESTED_CONTAINER", child, cluster.Running("sleep 1000")), 202, "")
	api.Must(allContainers, 200, `{"container_id":{"value":"child"},"container_status":{"container_id":{"value":"child","parent":{"value":"`+root+`"}},"executor_pid":`)
	if got := api.Must(`{"type":"GET_CONTAINERS"}`, 200, root); strings.Contains(got, "child") {
		api.T.Errorf("without show_nested: %s", got)
	}
	api.Must(call("REMOVE_NESTED_CONTAINER", child), 409, "has not terminated yet")
	api.Must(call("KILL_NESTED_CONTAINER", child), 200, "")
	api.Must(call("WAIT_NESTED_CONTAINER", child), 200, `{"type":"WAIT_NESTED_CONTAINER","wait_nested_container":{"exit_status":9}}`)
	api.Must(call("KILL_NESTED_CONTAINER", child), 404, "")
	api.Must(call("REMOVE_NESTED_CONTAINER", child), 200, "")
	api.Must(call("WAIT_CONTAINER", child), 404, "Container "+child+" cannot be found")
	api.Must(call("LAUNCH_CONTAINER", root+".five", `"command":{"value":"true","user":"no-such-user"}`), 400, "no-such-user")
	api.Must(launchCall(root+".five", "echo five; exit 5"), 200, "")
	api.Must(call("WAIT_CONTAINER", root+".five"), 200, `"wait_container":{"exit_status":1280}`)
	api.Must(sessionCall(root+".session", "echo out"), 200, "58\n"+`{"type":"DATA","data":{"type":"STDOUT","data":"b3V0Cg=="}}`)
	api.Must(call("LAUNCH_NESTED_CONTAINER", "x"), 400, "Failed to validate agent::Call: Expecting 'launch_nested_container.container_id.parent' to be present")
	api.Must(launchCall("nope.x", "true"), 400, "Parent container nope does not exist")
}

func standaloneCalls(api cluster.AgentAPI, root string) {
	call := cluster.ContainerCall
	api.Must(launchCall(root, "true", someResources), 202, "")
	api.Must(launchCall("alone", "exec sleep 1000", someResources), 200, "")
	api.Must(launchCall("alone.child", "sleep 1000"), 200, "")
	api.Must(allContainers, 200, `{"container_id":{"value":"alone"},"container_status":{"container_id":{"value":"alone"},"executor_pid":`)
	r := cluster.Ask(api.T, http.MethodGet, api.Address, "/containers?show_standalone=true&container_id=alone", "", nil)
	if !strings.Contains(r.Body, `"mem_soft_limit_bytes":33554432`) || strings.Contains(r.Body, "child") {
		api.T.Errorf("/containers: %s", r.Body)
	}
	api.Must(call("KILL_CONTAINER", "alone", `"signal":15`), 200, "")
	api.Must(call("WAIT_CONTAINER", "alone"), 200, `"exit_status":15`)
	api.Must(call("REMOVE_CONTAINER", "alone"), 200, "")
	api.Must(launchCall("alone", "exec tail /dev/zero", someResources), 200, "")
	api.Must(call("WAIT_CONTAINER", "alone.child"), 404, "")
	api.Must(call("WAIT_CONTAINER", "alone"), 200, `"reason":"REASON_CONTAINER_LIMITATION_MEMORY","limitation":{"resources":[{"name":"mem"`)
}

func streamCalls(api cluster.AgentAPI, root string) {
	call, shell := cluster.ContainerCall, root+".shell"
	api.Must(launchCall(shell, "sh", aTerminal), 200, "")
	first := recordio.NewReader(api.Open(call("ATTACH_CONTAINER_OUTPUT", shell)), 1<<20)
	second := recordio.NewReader(api.Open(call("ATTACH_CONTAINER_OUTPUT", shell)), 1<<20)
	for size, want := range map[int]string{0: "0 0", 65535: "65535 65535", 1 << 16: "65535 65535"} {
		resize := fmt.Sprintf(`{"type":"CONTROL","control":{"type":"TTY_INFO","tty_info":{"window_size":{"rows":%d,"columns":%[1]d}}}}`, size)
		api.Must(cluster.InputRecords(shell, resize, `{"type":"CONTROL","control":{"type":"HEARTBEAT"}}`, typing("stty size\n")), 200, "")
		awaitOutput(api.T, first, want)
		awaitOutput(api.T, second, want)
	}
	api.Must(cluster.InputRecords(shell, `{"type":"DATA","data":{"type":"STDOUT"}}`), 400, "STDIN")
	api.Must(cluster.InputRecords(shell)+cluster.InputRecords(shell), 400, "PROCESS_IO")
	api.Must(cluster.InputRecords(shell)+"99999999\n", 400, "record too large")
	api.Must(cluster.InputRecords(shell)+"50\n{", 400, "unexpected EOF")
	api.Must(cluster.InputRecords(root), 400, "takes no input")
	// Neither client reads any more, and the command doesn't wait for them.
	api.Must(cluster.InputRecords(shell, typing("head -c 8000000 /dev/zero; exit 1\n")), 200, "")
	api.Must(call("WAIT_CONTAINER", shell), 200, `"exit_status":256`)

	for i, link := range []string{"ln -sf stderr stdout", "ln stderr second"} {
		name := fmt.Sprint(root, ".link", i)
		api.Must(launchCall(name, "sleep 1000"), 200, "")
		api.Must(sessionCall(name+".x", link), 200, "")
		api.Must(call("ATTACH_CONTAINER_OUTPUT", name), 409, "has replaced its stdout")
	}

	dropped := api.Open(sessionCall(root+".dropped", "yes"))
	awaitOutput(api.T, recordio.NewReader(dropped, 1<<20), "y")
	api.Must(call("ATTACH_CONTAINER_OUTPUT", root+".dropped"), 409, "Another client")
	dropped.Close()
	api.Must(call("WAIT_CONTAINER", root+".dropped"), 200, "exit_status")

	api.Header = []string{"Accept", "application/recordio", "Message-Accept", cluster.Protobuf.Media}
	r, err := api.Try(sessionCall(root+".binary", "echo plain"))
	if r.Header.Get("Content-Type") != "application/recordio" || r.Header.Get("Message-Content-Type") != cluster.Protobuf.Media || !strings.Contains(r.Body, "plain") {
		api.T.Errorf("got %v, %v", r, err)
	}
}

func invalidContainerCalls(api cluster.AgentAPI, root string) {
	x := root + ".x"
	for call, says := range map[string]string{
		launchCall("a/b", "true", someResources):                                                   "slashes",
		launchCall("", "true", someResources):                                                      "1 to 242 bytes",
		launchCall(strings.Repeat("a", 243), "true", someResources):                                "1 to 242 bytes",
		launchCall(strings.Repeat("a.", 32)+"a", "true"):                                           "more than 32 levels",
		launchCall("x", "true"):                                                                    "cpus and mem",
		launchCall(x, strings.Repeat("a", 1<<20)):                                                  "131072 bytes",
		launchCall(x, "true", strings.Replace(someResources, "32", "33", 1)):                       "but it has only",
		launchCall(x, "true", `"container":{"type":"MESOS","linux_info":{"share_cgroups":false}}`): "cpus and mem",
		launchCall(x, "true", `"container":{"type":"DOCKER","docker":{"image":"a"}}`):              "MESOS",
		sessionCall(x, "true", `"container":{"type":"MESOS","linux_info":{}}`):                     "only have 'tty_info'",
		cluster.ContainerCall("LAUNCH_CONTAINER", x):                                               "no command",
		cluster.ContainerCall("KILL_CONTAINER", root, `"signal":-1`):                               "between 1 and 64",
		cluster.ContainerCall("REMOVE_CONTAINER", root):                                            "belongs to a task",
		`{"type":"REMOVE_CONTAINER","remove_container":{"container_id":{"value":".."}}}`:           "dots",
	} {
		api.Must(call, 400, says)
	}
}

// The agent is killed while every kind of call is in progress. What it has confirmed stays true, and the rest can be repeated.
func TestContainerCallsAndAgentCrash(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{})
	f := cluster.Subscribe(t, c)
	f.Run(cluster.Shell("task", "sleep 100000", cluster.Resources(cluster.Scalar("cpus", 1), cluster.Scalar("mem", 256))))
	a, root, call := c.Agents[0], f.ContainerOf("task"), cluster.ContainerCall
	api := cluster.AgentAPI{T: t, Address: a.Address}
	api.Must(launchCall("alone", "read code; exit $code", someResources, aTerminal), 200, "")
	api.Must(launchCall(root+".ended", "exit 3"), 200, "")
	for round := range 4 {
		streams := []io.Reader{api.Open(sessionCall(root+".session", "exec sleep 4321")), api.Open(call("ATTACH_CONTAINER_OUTPUT", "alone"))}
		names := []string{"a", "b", "c", root + ".a", root + ".b", root + ".c"}
		steps := make([]int, len(names))
		var clients sync.WaitGroup
		clients.Go(func() { _, _ = api.Try(call("WAIT_CONTAINER", "alone")) })
		for i, name := range names {
			clients.Go(func() { steps[i] = cycleUntilCrash(api, name) })
		}
		time.Sleep(time.Duration(5+60*round) * time.Millisecond)
		a.Kill()
		clients.Wait()
		for _, s := range streams {
			if _, err := io.ReadAll(s); err == nil {
				t.Error("a broken stream looks complete")
			}
		}
		c.Restart(a)
		for i, name := range names {
			finishCycle(api, name, steps[i])
		}
	}
	api.Must(call("WAIT_CONTAINER", root+".ended"), 200, `"exit_status":768`)
	api.Must(cluster.InputRecords("alone", typing("2\n")), 200, "")
	api.Must(call("WAIT_CONTAINER", "alone"), 200, `"exit_status":512`)
	if left, _ := filepath.Glob(a.WorkDir() + "/slaves/containers/*"); len(left) != 2 {
		t.Errorf("the sandboxes are %s, want two", left)
	}
	cluster.Eventually(t, "the sessions and the killed containers are gone", func() error {
		if left := descendants(t, 1, "sleep 4321"); len(left) > 0 {
			return fmt.Errorf("there are %s", left)
		}
		return nil
	})
	if s := f.Latest("task"); s.GetState() != mesos.TaskState_TASK_RUNNING {
		t.Error(s)
	}
}

// lifeCycle returns the calls that launch, kill, wait for and remove a container.
func lifeCycle(name string) []string {
	call := cluster.ContainerCall
	return []string{launchCall(name, "exec sleep 4321", someResources), call("KILL_CONTAINER", name), call("WAIT_CONTAINER", name), call("REMOVE_CONTAINER", name)}
}

// cycleUntilCrash returns the step of lifeCycle that got no response.
func cycleUntilCrash(api cluster.AgentAPI, name string) int {
	for {
		for step, call := range lifeCycle(name) {
			r, err := api.Try(call)
			if err != nil {
				return step
			}
			if r.Status != http.StatusOK {
				api.T.Errorf("%s: %d %s", call, r.Status, r.Body)
			}
		}
	}
}

func finishCycle(api cluster.AgentAPI, name string, interrupted int) {
	repeated := []int{202, 404, 200, 200} // the status if the interrupted call had its effect
	for step := interrupted; step < len(repeated); step++ {
		call := lifeCycle(name)[step]
		r, err := api.Try(call)
		if r.Status != 200 && (step != interrupted || r.Status != repeated[step]) || step == 2 && !strings.Contains(r.Body, `"exit_status":9`) {
			api.T.Fatalf("after a crash in step %d: %s: %d %s %v", interrupted, call, r.Status, r.Body, err)
		}
	}
}

func TestEndedContainersAreCollected(t *testing.T) {
	t.Parallel()
	a := cluster.Start(t, cluster.Site{Agent: `gc_delay = "1ms"`}).Agents[0]
	api := cluster.AgentAPI{T: t, Address: a.Address}
	api.Must(launchCall("kept", "true", someResources), 200, "")
	api.Must(launchCall("parent", "sleep 1000", someResources), 200, "")
	api.Must(launchCall("parent.child", "true"), 200, "")
	cluster.Eventually(t, "the nested container is removed", func() error {
		if left, _ := filepath.Glob(a.WorkDir() + "/slaves/containers/nested.*"); len(left) > 0 {
			return fmt.Errorf("there is %s", left)
		}
		return nil
	})
	api.Must(cluster.ContainerCall("WAIT_CONTAINER", "kept"), 200, `"exit_status":0`)
}

func TestContainerCallsWithoutRoot(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{NoAuthorizer: true, Master: "root_submissions = false"})
	cluster.Subscribe(t, c, cluster.With(func(f *mesos.FrameworkInfo) { f.User = new("nobody") })).Run(cluster.Sleeper("task"))
	mustSay(t, c.Mezzo("exec", "task", "--", "true"), 0)
	mustSay(t, c.Mezzo("exec", "--user", "root", "task", "--", "true"), 125, "root_submissions")
	cluster.AgentAPI{T: t, Address: c.Agents[0].Address}.Must(launchCall("alone", "true", someResources), 403, "root_submissions")
}
