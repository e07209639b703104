package leader

import (
	"bytes"
	"testing"

	"google.golang.org/protobuf/proto"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/master"
)

func TestAgentsAreDecodedAsTheyArrive(t *testing.T) {
	t.Parallel()
	info := &mesos.AgentInfo{Hostname: new("node")}
	want := &master.Response_GetAgents{RecoveredAgents: []*mesos.AgentInfo{info}}
	for range 1000 {
		want.Agents = append(want.Agents, &master.Response_GetAgents_Agent{AgentInfo: info, Active: new(true), Version: new("1")})
	}
	data, _ := proto.Marshal(&master.Response{Type: master.Response_GET_AGENTS.Enum(), GetAgents: want})
	response, got := bytes.NewReader(data), &master.Response_GetAgents{}
	recovered, err := decodeAgents(response, func(a *master.Response_GetAgents_Agent) {
		if got.Agents = append(got.Agents, a); len(got.GetAgents()) == 1 && response.Len() == 0 {
			t.Error("the whole response was read before the first agent")
		}
	})
	if got.RecoveredAgents = recovered; err != nil || !proto.Equal(got, want) {
		t.Errorf("decoded something else, with the error %v", err)
	}
	for cut := 1; cut < 50; cut++ {
		if _, err := decodeAgents(bytes.NewReader(data[:len(data)-cut]), func(*master.Response_GetAgents_Agent) {}); err == nil {
			t.Errorf("no error although %d bytes are missing", cut)
		}
	}
}
