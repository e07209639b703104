//go:build linux

package hostile

import (
	"context"
	"fmt"
	"io"
	"log"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	simulated "github.com/mezzo-cluster/mezzo/host/crowd"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// A tiny call can make the master send a message to every agent, and get a reply from each.
func TestFrameworkOnManyAgents(t *testing.T) {
	n := map[bool]int{false: 300, true: 3000}[*exact]
	c := start(t, cluster.Site{})
	b := newBystander(t, c)
	addSimulatedAgents(t, c, n)
	f := cluster.Subscribe(t, c, as(mallory), cluster.Speaking(cluster.Protobuf))
	for range n {
		o := f.Offer(func(o *mesos.Offer) bool { return strings.HasPrefix(o.GetHostname(), "simulated") })
		task := cluster.Shell(o.GetHostname(), "sleep", cluster.Resources(cluster.Scalar("cpus", 1), cluster.Scalar("mem", 32)))
		if err := f.Accept(o, task); err != nil {
			t.Fatal(err)
		}
	}
	f.StepAside()
	for i := range n {
		f.Await(fmt.Sprint("simulated", i), mesos.TaskState_TASK_RUNNING)
	}
	b.memory[c.Master.Name] = peakMemory(t, c.Master.PID()) // mallory doesn't pay for agents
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
	b.endures(func() {
		f.Teardown()
		cluster.Eventually(t, "the simulated agents have ended their tasks", func() error {
			var m map[string]float64
			err := cluster.GetJSON(c.Address, "/metrics/snapshot", &m, c.Site.Operator.Header()...)
			if used := m["master/cpus_used"]; used >= 1 {
				return fmt.Errorf("%g CPUs are in use", used)
			}
			return err
		})
	})
}

// addSimulatedAgents adds agents that each have room for one task. They run in another process, so that they don't stall the bystander in this one.
func addSimulatedAgents(t *testing.T, c *cluster.Cluster, n int) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), os.Args[0], "simulate", c.MasterRuntime()+".agents/socket", fmt.Sprint(n))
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
func simulate(socket, count string) {
	var all simulated.Crowd
	ctx := context.Background()
	n, _ := strconv.Atoi(count)
	for i := range n {
		info := &mesos.AgentInfo{Hostname: new(fmt.Sprint("simulated", i)), Resources: []*mesos.Resource{cluster.Scalar("cpus", 1), cluster.Scalar("mem", 32)}}
		if err := all.Add(ctx, simulated.Registration(i, info), []string{"master"}, simulated.Direct("unix", socket)); err != nil {
			log.Fatal(err)
		}
	}
	if err := all.Registered(ctx, 0); err != nil {
		log.Fatal(err)
	}
	_ = os.Stdout.Close()
	all.Wait()
}
