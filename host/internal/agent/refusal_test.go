package agent

import (
	"slices"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
)

// The master is told about each change in the agent's refusal, even a change that happens during registration.
func TestMasterHearsOfRefusals(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.register()
	r.log = nil
	r.step(RefusalChanged{Refusal{DiskFull, "/\xff is full"}})
	r.step(MasterGone{Conn: testConn})
	r.connect()
	r.step(RefusalChanged{Refusal{PluginDown, "down"}})
	r.say(&linkv1.ToAgent{Body: &linkv1.ToAgent_Registered{Registered: &linkv1.Registered{AgentId: testAgent, Reregistered: true}}})
	r.step(RefusalChanged{})
	var got []string
	for _, e := range r.log {
		sent, _ := e.(SendMaster)
		if m := sent.Msg.GetRegister(); m != nil {
			got = append(got, "register: "+m.GetRefusal())
		}
		if m := sent.Msg.GetRefusalChanged(); m != nil {
			got = append(got, m.GetReason())
		}
	}
	if want := []string{"/? is full", "register: /? is full", "down", ""}; !slices.Equal(got, want) {
		t.Errorf("the master heard %q, want %q", got, want)
	}
}
