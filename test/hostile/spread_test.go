//go:build linux

package hostile

import (
	"context"
	"fmt"
	"io"
	"log"
	"net"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/hosttest"
	simulated "github.com/mezzo-cluster/mezzo/host/sim/crowd"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// A tiny call can make the master send a message to every agent, and get a reply from each.
func TestFrameworkOnManyAgents(t *testing.T) {
	b, f := spread(t, 300, 1, mesos.TaskState_TASK_RUNNING)
	b.endures(func() {
		for i := range 3 {
			info := proto.CloneOf(f.Info)
			info.Id, info.Name = f.ID, new(fmt.Sprint("name", i))
			err := f.Send(&scheduler.Call{Type: scheduler.Call_UPDATE_FRAMEWORK.Enum(), UpdateFramework: &scheduler.Call_UpdateFramework{FrameworkInfo: info}})
			if !strings.Contains(fmt.Sprint(err), ": 200") { // other calls get 202
				t.Error(err)
			}
		}
	})
	b.endures(func() { tearDown(b, f) })
}

// Each agent stays within its own limits, but together they send far more updates than the master can handle at once.
func TestManyTasksEndOnManyAgents(t *testing.T) {
	b, f := spread(t, 100, 10, mesos.TaskState_TASK_RUNNING)
	b.endures(func() { tearDown(b, f) })
}

// Each SUBSCRIBE makes all agents repeat the updates that aren't acknowledged.
func TestRepeatsFromManyAgents(t *testing.T) {
	b, f := spread(t, 100, 40, mesos.TaskState_TASK_STARTING, cluster.NotAcknowledging)
	b.endures(func() {
		for range 3 {
			if err := f.Subscribe(); err != nil {
				t.Error(err)
			}
			time.Sleep(time.Second)
		}
	})
}

// spread starts a cluster with simulated agents, and a framework of mallory's with some tasks on each. It waits until they have reached state.
func spread(t *testing.T, agents, tasksEach int, state mesos.TaskState, options ...cluster.Option) (*bystander, *cluster.Framework) {
	t.Helper()
	address := cluster.FreeAddress(t)
	c := start(t, cluster.Site{Master: fmt.Sprintf("insecure = true\n agent_listen = %q\n", address), Agent: "insecure = true\n"})
	b := newBystander(t, c)
	addSimulatedAgents(t, address, agents)
	f := cluster.Subscribe(t, c, append(options, as(mallory), cluster.Speaking(cluster.Protobuf))...)
	share := cluster.Resources(cluster.Scalar("cpus", 1/float64(tasksEach)), cluster.Scalar("mem", simulatedMemory/float64(tasksEach)))
	for agent := range agents {
		tasks := make([]*mesos.TaskInfo, tasksEach)
		for i := range tasks {
			tasks[i] = cluster.Shell(fmt.Sprint(agent, "-", i), "sleep", share)
		}
		if err := f.Accept(f.Offer(func(o *mesos.Offer) bool { return strings.HasPrefix(o.GetHostname(), "simulated") }), tasks...); err != nil {
			t.Fatal(err)
		}
	}
	f.StepAside()
	for agent := range agents {
		f.Await(fmt.Sprint(agent, "-", tasksEach-1), state)
	}
	b.memory[c.Master.Name] = c.Master.PeakMemory() // mallory doesn't pay for agents
	return b, f
}

// tearDown removes the framework that spread has started, and waits until its tasks have ended.
func tearDown(b *bystander, f *cluster.Framework) {
	f.Teardown()
	cluster.Eventually(b.t, "the simulated agents have ended their tasks", func() error {
		var m map[string]float64
		err := cluster.GetJSON(b.c.Address, "/metrics/snapshot", &m, b.c.Site.Operator.Header()...)
		if used := m["master/cpus_used"]; used >= 1 {
			return fmt.Errorf("%g CPUs are in use", used)
		}
		return err
	})
}

// simulatedMemory is the memory of a simulated agent, in MB.
const simulatedMemory = 4000

// addSimulatedAgents adds agents with one CPU each. They run in another process, so that they don't stall the bystander in this one.
func addSimulatedAgents(t *testing.T, address string, n int) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), os.Args[0], "simulate", address, fmt.Sprint(n))
	cmd.Stderr = os.Stderr
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() })
	_, _ = io.Copy(io.Discard, out)
}

// simulate runs agents until the process is killed. It closes its standard output once they're registered.
func simulate(address, count string) {
	var all simulated.Crowd
	ctx := context.Background()
	n, _ := strconv.Atoi(count)
	for i := range n {
		info := &mesos.AgentInfo{Hostname: new(fmt.Sprint("simulated", i)), Resources: []*mesos.Resource{
			cluster.Scalar("cpus", 1), cluster.Scalar("mem", simulatedMemory), portRange(31000, 32000),
		}}
		if err := all.Add(ctx, simulated.Registration(i, info), []string{address}, dialAs(i)); err != nil {
			log.Fatal(err)
		}
	}
	if err := all.Registered(ctx, 0); err != nil {
		log.Fatal(err)
	}
	_ = os.Stdout.Close()
	all.Wait()
}

// dialAs gives the nth agent its own address. It then has its own limits in the master, like an agent with its own certificate.
func dialAs(n int) hosttest.LinkDial {
	return func(ctx context.Context, address string) (net.Conn, error) {
		return (&net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 2, byte(n/250), byte(n%250+1))}}).DialContext(ctx, "tcp", address)
	}
}
