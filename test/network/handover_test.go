//go:build linux

package network

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
	"github.com/mezzo-cluster/mezzo/test/nvml"
)

// If an executor outlives a task whose port it has mapped, it doesn't get the traffic of the port's next owner.
func TestMappedPortOfEndedTask(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.bridge("lingering", 94)
	c := cluster.Start(t, cluster.Site{Isolators: s.isolator, Agent: `executor_shutdown_grace_period = "2s"`})
	f := cluster.Subscribe(t, c)
	const port = 31994
	e := cluster.CustomExecutor("stays", filepath.Join(cluster.Suite.Bin, "executor")+" & exec busybox nc -ll -p 80 -e echo executor")
	e.Container = cluster.Shell("", "", joining("lingering"), publishing(port, 80)).GetContainer()
	f.LaunchIn(e, cluster.Shell("first", "true", withPort(port)))
	f.End("first", "RUNNING FINISHED")
	if err := f.Accept(offerWithPort(f, port), cluster.Shell("next", "exec busybox nc -ll -p 31994 -e echo next", withPort(port))); err != nil {
		t.Fatal(err)
	}
	var answer []byte
	cluster.Eventually(t, "the port answers", func() error {
		conn, err := net.DialTimeout("tcp", "10.94.0.1:31994", time.Second)
		if err != nil {
			return err
		}
		defer conn.Close()
		answer, err = io.ReadAll(conn)
		return err
	})
	if string(answer) != "next\n" {
		t.Errorf("the port answers %q", answer)
	}
}

// The kernel remembers where it has sent a client's packets. That must end with the mapping, or the port's next owner never hears from the client.
func TestFlowsEndWithMapping(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.bridge("flows", 97)
	c := cluster.Start(t, cluster.Site{Isolators: s.isolator})
	f := cluster.Subscribe(t, c)
	const port = 31987
	server := func(id string, changes ...cluster.Change) *mesos.TaskInfo {
		const script = `$s = IO::Socket::INET->new(Proto => "udp", LocalPort => 31987); $s->send($ARGV[0], 0, $peer) while $peer = $s->recv($_, 9)`
		return cluster.Program(id, []string{"/usr/bin/perl", "-MIO::Socket::INET", "-e", script, id}, changes...)
	}
	udp := func(t *mesos.TaskInfo) { t.Container.NetworkInfos[0].PortMappings[0].Protocol = new("udp") }
	f.Run(server("first", joining("flows"), publishing(port, port), udp))
	f.Await("first", mesos.TaskState_TASK_RUNNING)
	client, err := net.Dial("udp", "10.97.0.1:31987")
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	hear := func(want string) {
		cluster.Eventually(t, want+" answers", func() error {
			_ = client.SetDeadline(time.Now().Add(200 * time.Millisecond))
			_, _ = client.Write([]byte("hello")) // Read fails too
			answer := make([]byte, 9)
			if n, err := client.Read(answer); string(answer[:n]) != want {
				return fmt.Errorf("got %q (%w)", answer[:n], err)
			}
			return nil
		})
	}
	hear("first")
	f.Kill("first", 0)
	f.Await("first", mesos.TaskState_TASK_KILLED)
	if err := f.Accept(offerWithPort(f, port), server("next", withPort(port))); err != nil {
		t.Fatal(err)
	}
	hear("next")
}

// lockPipe takes a pipe from a Unix socket, and keeps it locked. Then no process that has the pipe open can exit.
const lockPipe = `
import os, socket, sys
server = socket.socket(socket.AF_UNIX); server.bind(sys.argv[1]); server.listen()
print("listening", flush=True)
client, _ = server.accept()
pipe = socket.recv_fds(client, 1, 1)[1][0]
full, other = socket.socketpair()
try:
    while True: full.send(bytes(4096), socket.MSG_DONTWAIT)
except BlockingIOError:
    os.splice(pipe, full.fileno(), 1)`

// givePipe sends a pipe to lockPipe. It prints a line once its own write blocks on the lock.
const givePipe = `
import os, socket, sys, threading, time
r, w = os.pipe(); os.write(w, b"x")
client = socket.socket(socket.AF_UNIX); client.connect(sys.argv[1]); socket.send_fds(client, [b"x"], [r])
def write():
    while True: os.write(w, b"x"); time.sleep(0.001)
writer = threading.Thread(target=write); writer.start()
while open(f"/proc/self/task/{writer.native_id}/stat").read().split()[2] != "D": time.sleep(0.001)
print("locked", flush=True)`

// A restarted agent doesn't wait for tasks without checkpointing. One that can't exit must not get the traffic of its port's next owner,
// and its GPU must not be offered until it's gone.
func TestAbandonedTask(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.bridge("abandoned", 56)
	driver := nvml.Install(t, nvml.GPU{UUID: "GPU-aaaa"})
	c := cluster.Start(t, cluster.Site{Isolators: func(c *cluster.Cluster) string {
		return c.Plugin("isolator", "gpu", fmt.Sprintf("config { driver_root = %q }", driver.Root)) + s.isolator(c)
	}})
	const port = 31956
	folder, err := os.MkdirTemp("/tmp", "pipe") // unlike t.TempDir, tasks can enter it
	if err == nil {
		err = os.Chmod(folder, 0o777)
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(folder) })
	run := func(checkpoint bool, id, script string, changes ...cluster.Change) *cluster.Framework {
		f := cluster.Subscribe(t, c, cluster.Capable(mesos.FrameworkInfo_Capability_GPU_RESOURCES), func(f *cluster.Framework) { f.Info.Checkpoint = &checkpoint })
		task := cluster.Program(id, []string{"/usr/bin/python3", "-c", script, filepath.Join(folder, "socket")}, changes...)
		if err := f.Accept(offerWithPort(f, port), task); err != nil {
			t.Fatal(err)
		}
		f.Await(id, mesos.TaskState_TASK_RUNNING)
		cluster.Eventually(t, id+" is ready", func() error {
			if f.SandboxFile(c.Agents[0], id, "stdout") == "" {
				return errors.New("it has printed nothing")
			}
			return nil
		})
		f.StepAside()
		return f
	}
	locker := run(true, "locker", lockPipe)
	gpu := func(t *mesos.TaskInfo) { t.Resources = append(t.Resources, cluster.Scalar("gpus", 1)) }
	stuck := run(false, "stuck", givePipe, joining("abandoned"), publishing(port, 80), gpu).ContainerOf("stuck")
	defer awaitGPUs(t, c, 1)
	defer cluster.Eventually(t, "the stuck container is forgotten", func() error { // an agent that leaves doesn't wait for that
		if _, err := os.Stat(filepath.Join("/run/mezzo", c.Agents[0].Instance(), stuck)); err == nil {
			return errors.New("its status file exists")
		}
		return nil
	})
	defer locker.Kill("locker", 0)
	c.Agents[0].End(syscall.SIGTERM)
	c.Restart(c.Agents[0])
	run(true, "next", "import time; print(1, flush=True); time.sleep(1000)", withPort(port))
	rules, err := exec.Command("iptables-save").Output()
	if err != nil || strings.Contains(string(rules), fmt.Sprint("--dport ", port)) {
		t.Errorf("the port is still mapped (%v):\n%s", err, rules)
	}
	awaitGPUs(t, c, 0)
}

// awaitGPUs waits until the master counts this many GPUs.
func awaitGPUs(t *testing.T, c *cluster.Cluster, want float64) {
	t.Helper()
	cluster.Eventually(t, fmt.Sprintf("the cluster has %g GPUs", want), func() error {
		var metrics map[string]float64
		if err := cluster.GetJSON(c.Address, "/metrics/snapshot", &metrics); err != nil {
			return err
		}
		if got := metrics["master/gpus_total"]; got != want {
			return fmt.Errorf("it has %g", got)
		}
		return nil
	})
}

// offerWithPort declines offers until one has the port.
func offerWithPort(f *cluster.Framework, port uint64) *mesos.Offer {
	for {
		o := f.Roomy()
		for _, r := range o.GetResources() {
			if slices.ContainsFunc(r.GetRanges().GetRange(), func(x *mesos.Value_Range) bool { return x.GetBegin() <= port && port <= x.GetEnd() }) {
				return o
			}
		}
		f.Decline(o, 0)
	}
}
