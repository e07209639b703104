//go:build linux

package e2e

import (
	"crypto/rand"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

const stayUp = "exec sleep 100000"

func healthCommand(line string) cluster.Change {
	return cluster.Health(&mesos.HealthCheck{Type: mesos.HealthCheck_COMMAND.Enum(), Command: &mesos.CommandInfo{Value: &line}})
}

func TestChecks(t *testing.T) {
	t.Parallel()
	image := serveApp(t)
	c := cluster.Start(t, cluster.Site{Resources: "cpus:100;mem:100000;disk:1000", Isolators: withRuntimes(t, nil)})
	f := cluster.Subscribe(t, c)
	f.Output(c.Agents[0], "pull", "true", inImage(image)) // it shows that in its output
	checksHaveTaskRights(t, c, f, image)
	checksIgnoreFalseProc(t, f, image)
	checksOfServers(t, f)
	checksTimeOut(t, f)
	checksRefused(t, f)
	checksAfterAgentKilled(t, c, f)
	f.Teardown()
	r := c.Mezzo("run", "--health-cmd", "exit 4", "--health-interval", "1s", "--health-grace", "0", "--", stayUp)
	if !strings.Contains(r.String(), "TASK_KILLED: Killed by its health check (command exited with status 4)") {
		t.Error(r)
	}
}

// A check's command finds exactly what the task's does, also the second time.
func checksHaveTaskRights(t *testing.T, c *cluster.Cluster, f *cluster.Framework, image string) {
	const look = `grep -E "^(Cap|NoNewPrivs|Seccomp|Uid|Gid|Groups)" /proc/self/status; cat /proc/self/cgroup /proc/self/limits /proc/self/?id_map; pwd; env; ` +
		`ls /proc/self/fd; for n in /proc/self/ns/*; do readlink $n; done | grep -v ^user; `
	kinds := map[string][]cluster.Change{
		"root": nil, "nobody": {cluster.User("nobody")}, "image": {inImage(image)},
		"users": {inImage(image), userNamespace("true")}, "users-nobody": {inImage(image), userNamespace("true"), cluster.User("nobody")},
		"docker": {asDocker(image, false), parameters("cap-drop=ALL", "workdir=/srv", "ulimit=nofile=99")},
	}
	var tasks []*mesos.TaskInfo
	for id, changes := range kinds {
		check := healthCommand(`test -e done && exit; test -e ready || exit; test -e once || { touch once; exit 1; }; ` + look + "touch done")
		tasks = append(tasks, cluster.Shell(id, look+"touch ready; "+stayUp, append(changes, check)...))
	}
	f.Run(tasks...)
	for id := range kinds {
		f.AwaitHealth(id, true)
		if task, check := f.SandboxFile(c.Agents[0], id, "stdout"), f.SandboxFile(c.Agents[0], id, "stderr"); task != check || !strings.Contains(task, "mnt:[") {
			t.Errorf("%s: the task finds\n%s\nand its check\n%s", id, task, check)
		}
	}
}

// mezzo-init doesn't use the container's /proc, where root in an image could put programs and links of its own.
func checksIgnoreFalseProc(t *testing.T, f *cluster.Framework, image string) {
	f.Run(cluster.Shell("proc", stayUp, inImage(image), userNamespace("true"),
		healthCommand("test -e /seen || { test ! -e /proc && touch /seen; exit 1; }")))
	f.AwaitHealth("proc", false)
	root := fmt.Sprintf("/proc/%d/root", cluster.InitOf(t, f.Latest("proc")).PID)
	if err := os.Remove(root + "/proc"); err != nil { // from outside, this also takes the container's mount away
		t.Fatal(err)
	}
	f.AwaitHealth("proc", true)
}

func checksOfServers(t *testing.T, f *cluster.Framework) {
	plain, secure := httptest.NewServer(http.NotFoundHandler()), httptest.NewTLSServer(http.RedirectHandler("http://127.0.0.1:1/", http.StatusFound))
	defer plain.Close()
	defer secure.Close()
	port := func(s *httptest.Server) *uint32 {
		return proto.Uint32(uint32(netip.MustParseAddrPort(s.Listener.Addr().String()).Port()))
	}
	f.Run(cluster.Shell("web", stayUp,
		cluster.Check(&mesos.CheckInfo{Type: mesos.CheckInfo_HTTP.Enum(), Http: &mesos.CheckInfo_Http{Port: port(plain)}}),
		cluster.Health(&mesos.HealthCheck{Type: mesos.HealthCheck_HTTP.Enum(), Http: &mesos.HealthCheck_HTTPCheckInfo{Port: port(secure), Scheme: proto.String("https")}})))
	if first := f.Await("web", mesos.TaskState_TASK_RUNNING).GetCheckStatus(); first.GetHttp() == nil || first.GetHttp().StatusCode != nil {
		t.Errorf("the first TASK_RUNNING has the result %v", first)
	}
	if result := f.AwaitCheck("web"); result.GetHttp().GetStatusCode() != http.StatusNotFound {
		t.Errorf("the result is %v", result)
	}
	f.AwaitHealth("web", true)
	f.Kill("web", 0)
	f.End("web", "STARTING RUNNING KILLED")
}

// A command that takes too long is killed with its children.
func checksTimeOut(t *testing.T, f *cluster.Framework) {
	task := cluster.Shell("slow", stayUp, healthCommand("sleep 99999 & wait"))
	task.HealthCheck.TimeoutSeconds, task.HealthCheck.IntervalSeconds = proto.Float64(0.3), proto.Float64(1000)
	f.Run(task)
	s := f.AwaitHealth("slow", false)
	if s.GetMessage() != "Health check failed: timed out after 300ms" {
		t.Errorf("the message is %q", s.GetMessage())
	}
	cluster.Eventually(t, "only mezzo-init and the task are left", func() error {
		if all := cluster.ProcessesOf(t, s); len(all) != 2 {
			return fmt.Errorf("there are %v", all)
		}
		return nil
	})
}

func checksRefused(t *testing.T, f *cluster.Framework) {
	asRoot := func(t *mesos.TaskInfo) { t.HealthCheck.Command.User = proto.String("root") }
	for i, tt := range []struct {
		state, message string
		changes        []cluster.Change
	}{
		{"ERROR", "checks run as the task's user", []cluster.Change{cluster.User("nobody"), healthCommand("true"), asRoot}},
		{"ERROR", "there is no port 65558", []cluster.Change{cluster.TCPCheck(65558)}},
		{"FAILED", "must be among its resources", []cluster.Change{byRuntime("crun"), cluster.TCPCheck(22)}},
	} {
		id := fmt.Sprint("refused-", i)
		f.Launch(cluster.Shell(id, "true", tt.changes...))
		if last := f.End(id, tt.state); !strings.Contains(last.GetMessage(), tt.message) {
			t.Errorf("the message is %q, want %q", last.GetMessage(), tt.message)
		}
	}
}

// The next agent continues with the checks, although their secrets are on no disk.
func checksAfterAgentKilled(t *testing.T, c *cluster.Cluster, f *cluster.Framework) {
	a, g, secret := c.Agents[0], newGate(t), rand.Text()
	task := cluster.Shell("lasting", stayUp, healthCommand(fmt.Sprintf("test ! -e %s || exit ${#S}", g)),
		cluster.Check(&mesos.CheckInfo{Type: mesos.CheckInfo_COMMAND.Enum(), Command: &mesos.CheckInfo_Command{Command: &mesos.CommandInfo{Value: proto.String("exit 7")}}}))
	task.HealthCheck.ConsecutiveFailures = proto.Uint32(1)
	secretVariable("S", secretValue(secret))(&mesos.TaskInfo{Command: task.HealthCheck.Command})
	f.Run(task)
	f.AwaitHealth("lasting", true)
	f.AwaitCheck("lasting")
	a.Kill()
	c.Restart(a)
	f.Reconcile()
	s := f.AwaitStatus("lasting", "is reconciled", func(s *mesos.TaskStatus) bool { return s.GetReason() == mesos.TaskStatus_REASON_RECONCILIATION })
	if !s.GetHealthy() || s.GetCheckStatus().GetCommand().GetExitCode() != 7 {
		t.Errorf("reconciliation says %v", s)
	}
	if r := c.Mezzo("ps"); !strings.Contains(r.String(), "RUNNING (healthy)") || !strings.Contains(r.String(), "RUNNING (unhealthy)") {
		t.Error(r)
	}
	for _, address := range []string{c.Address, a.Address} {
		if r := cluster.Ask(t, http.MethodGet, address, "/state", "", nil); !strings.Contains(r.Body, `"healthy":true`) {
			t.Errorf("/state of %s has no healthy task", address)
		}
	}
	checkHidden(t, c, secret)
	g.open(t)
	f.AwaitHealth("lasting", false)
	last := f.End("lasting", "STARTING RUNNING KILLED")
	if last.Healthy == nil || last.GetHealthy() || !strings.Contains(last.GetMessage(), fmt.Sprint("status ", len(secret))) {
		t.Errorf("the last update is %v", last)
	}
}
