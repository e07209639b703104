package cli

import (
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/internal/encoding/table"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/master"
)

// The table fits for a large machine in a cloud, too.
func TestAgentsFit(t *testing.T) {
	t.Parallel()
	some := func(name string, amount float64) *mesos.Resource {
		return &mesos.Resource{Name: &name, Type: mesos.Value_SCALAR.Enum(), Scalar: &mesos.Value_Scalar{Value: &amount}}
	}
	attribute := func(name, value string) *mesos.Attribute {
		return &mesos.Attribute{Name: &name, Type: mesos.Value_TEXT.Enum(), Text: &mesos.Value_Text{Value: &value}}
	}
	printed := agentRows([]*master.Response_GetAgents_Agent{{
		Active: new(true), Pid: new("slave(1)@10.120.133.207:5051"),
		AgentInfo: &mesos.AgentInfo{
			Id: &mesos.AgentID{Value: new("b5d6792d-6696-4cc6-90e6-dda0bbe0fc82-S123")}, Hostname: new("ip-10-120-133-207.eu-central-1.compute.internal"),
			Attributes: []*mesos.Attribute{attribute("os", "linux"), attribute("type", "m7i.16xlarge")},
		},
		TotalResources:     []*mesos.Resource{some("cpus", 64), some("mem", 261_120), some("disk", 1_900_000)},
		AllocatedResources: []*mesos.Resource{some("cpus", 0.1), some("cpus", 0.2), some("mem", 131_072), some("disk", 500_000)},
	}}).table(false)
	for _, line := range strings.Split(printed, "\n") {
		if table.Width(line) > tableWidth {
			t.Errorf("%d columns: %s", table.Width(line), line)
		}
	}
	for _, want := range []string{"ip-10-120-", " 10.120.133.207:5051 ", " 0.3/64 "} {
		if !strings.Contains(printed, want) {
			t.Errorf("the table lacks %q:\n%s", want, printed)
		}
	}
}
