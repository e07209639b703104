//go:build linux

package hostile

import (
	"bufio"
	"crypto/sha256"
	"fmt"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// socketOf returns the path of a tenant's socket for executors.
func socketOf(t *testing.T, a *cluster.Agent, who cluster.Login) string {
	t.Helper()
	key := sha256.Sum256([]byte(who.Principal))
	found, _ := filepath.Glob(fmt.Sprintf("/run/mezzo/%s.relays/%x-*/agent.sock", a.Instance(), key[:8]))
	if len(found) != 1 {
		t.Fatalf("the sockets of %s are %v", who.Principal, found)
	}
	return found[0]
}

// floodSocket opens connections as fast as it can, begins a request on each, and leaves the last few thousand open.
const floodSocket = `exec /usr/bin/python3 -Sc '
import collections, os, resource, _socket as socket
resource.setrlimit(resource.RLIMIT_NOFILE, (4096, 4096))
kept = collections.deque(maxlen=3000)
while True:
	kept.append(socket.socket(socket.AF_UNIX, socket.SOCK_STREAM | socket.SOCK_NONBLOCK))
	if kept[-1].connect_ex(os.environ["MESOS_DOMAIN_SOCKET"]) == 0:
		try: kept[-1].send(b"POST /api/v1/executor HTTP/1.1\r\n")
		except OSError: pass
	if len(kept) == 2999: open("flooding", "w").write("yes")'`

// floodedCluster returns the framework of a tenant whose executor runs the task "survivor", while another tenant floods the agent.
func floodedCluster(t *testing.T) (*cluster.Cluster, *cluster.Framework) {
	t.Helper()
	c := start(t, cluster.Site{Agent: `executor_shutdown_grace_period = "100ms"`})
	f := cluster.Subscribe(t, c, as(shop), checkpointing)
	f.LaunchIn(exampleExecutor("honest"), cluster.Shell("survivor", "exec sleep 1000"))
	f.Await("survivor", mesos.TaskState_TASK_RUNNING)
	f.StepAside()
	m := cluster.Subscribe(t, c, as(mallory), checkpointing)
	m.LaunchIn(exampleExecutor("flood"), cluster.Shell("flood", floodSocket, cluster.Resources(cluster.Scalar("cpus", 1), cluster.Scalar("mem", 256))))
	cluster.Eventually(t, "the flood begins", func() error {
		r, err := cluster.Request("GET", c.Agents[0].Address, "/files/download?path="+m.SandboxPath("flood", "flooding"), "", nil, mallory.Header()...)
		if err == nil && r.Status != http.StatusOK {
			err = fmt.Errorf("%d; the task: %v", r.Status, m.Latest("flood"))
		}
		return err
	})
	m.StepAside()
	f.StepBack()
	return c, f
}

// A task that floods its socket for executors doesn't make a single call of another tenant fail, with or without relays.
func TestFloodOfExecutorSocket(t *testing.T) {
	for _, kernel := range []string{"this", "old"} {
		t.Run(kernel, func(t *testing.T) {
			if kernel == "old" {
				pretendOldKernel(t)
			}
			c, f := floodedCluster(t)
			a := c.Agents[0]
			f.LaunchIn(exampleExecutor("honest"), cluster.Shell("tells", `printf %s $MESOS_DOMAIN_SOCKET >socket`))
			f.End("tells", "RUNNING FINISHED")
			socket := f.SandboxFile(a, "honest", "socket")
			mustAnswer(t, socket)
			a.Kill()
			c.Restart(a)
			mustAnswer(t, socket)
			mustReturn(t, f, "survivor")
			mustBeHidden(t, socket)
		})
	}
}

// mustAnswer calls the executor API on a socket. It opens all connections first, like executors that are slow to send their requests.
func mustAnswer(t *testing.T, socket string) {
	t.Helper()
	var conns []net.Conn
	for range 50 {
		conn, err := net.Dial("unix", socket)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		conns = append(conns, conn)
	}
	for _, conn := range conns {
		_ = conn.SetDeadline(time.Now().Add(cluster.Timeout))
		_, _ = fmt.Fprintf(conn, "POST %s HTTP/1.1\r\nHost: a\r\n\r\n", cluster.ExecutorPath)
		if line, err := bufio.NewReader(conn).ReadString('\n'); !strings.Contains(line, "401") {
			t.Fatalf("the answer is %q: %v", line, err)
		}
	}
}

// mustReturn checks that a task's executor has subscribed again after a restart.
func mustReturn(t *testing.T, f *cluster.Framework, task string) {
	t.Helper()
	f.Kill(task, 0)
	if s := f.Await(task, mesos.TaskState_TASK_KILLED); s.GetSource() != mesos.TaskStatus_SOURCE_EXECUTOR {
		t.Errorf("its executor didn't return: %v", s)
	}
}
