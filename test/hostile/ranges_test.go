//go:build linux

package hostile

import (
	"fmt"
	"strings"
	"testing"
	"time"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// A task that takes every other port splits the rest, and so makes its agent's offers larger for everybody.
func TestSplitPortsOnManyAgents(t *testing.T) {
	const maxRanges = 1 << 16
	agents, address := 150, cluster.FreeAddress(t)
	c := start(t, cluster.Site{Master: smallQuota + fmt.Sprintf("insecure = true\n agent_listen = %q\n", address), Agent: "insecure = true\n"})
	addSimulatedAgents(t, address, agents)
	other := cluster.Subscribe(t, c, as(shop), cluster.Speaking(cluster.Protobuf))
	other.StepAside()
	usual, _ := receiveAllOffers(other, agents)

	f := cluster.Subscribe(t, c, as(mallory), cluster.Speaking(cluster.Protobuf))
	ports := portRange(31001, 31001)
	for port := uint64(31003); port < 32000; port += 2 {
		ports.Ranges.Range = append(ports.Ranges.Range, &mesos.Value_Range{Begin: new(port), End: new(port)})
	}
	tiny, used := cluster.Resources(cluster.Scalar("cpus", 0.01), cluster.Scalar("mem", 32), ports), map[string]bool{}
	for range agents {
		o := f.Offer(func(o *mesos.Offer) bool { return isSimulated(o) && !used[o.GetHostname()] })
		used[o.GetHostname()] = true
		if err := f.Accept(o, cluster.Shell(o.GetHostname(), "sleep", tiny)); err != nil {
			t.Fatal(err)
		}
	}
	f.StepAside()
	for task := range used {
		f.AwaitStatus(task, "runs or is refused", func(s *mesos.TaskStatus) bool {
			return s.GetState() == mesos.TaskState_TASK_RUNNING || strings.Contains(s.GetMessage(), "consecutive ports")
		})
	}

	took, ranges := receiveAllOffers(other, agents)
	t.Logf("all offers came after %v (%v undisturbed), with %d ranges", took, usual, ranges)
	if ranges > agents+maxRanges {
		t.Errorf("the offers of %d agents have %d ranges", agents, ranges)
	}
}

func isSimulated(o *mesos.Offer) bool { return strings.HasPrefix(o.GetHostname(), "simulated") }

// receiveAllOffers returns how long a framework that has stepped aside needs to get the ports of all simulated agents, and how many ranges those are.
func receiveAllOffers(f *cluster.Framework, agents int) (took time.Duration, ranges int) {
	began := time.Now()
	f.StepBack()
	defer f.StepAside()
	cluster.Eventually(f.T, "all agents are offered", func() error {
		offered := map[string]bool{}
		ranges = 0
		for _, o := range f.Offers() {
			for _, r := range o.GetResources() {
				if isSimulated(o) && r.GetName() == "ports" {
					offered[o.GetHostname()], ranges = true, ranges+len(r.GetRanges().GetRange())
				}
			}
		}
		if len(offered) < agents {
			return fmt.Errorf("so far %d", len(offered))
		}
		return nil
	})
	return time.Since(began).Round(time.Millisecond), ranges
}
