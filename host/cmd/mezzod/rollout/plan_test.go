package rollout

import (
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/client/fleet"
	"github.com/mezzo-cluster/mezzo/internal/cluster/clusterfile"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
)

func agentOn(host string, check replica.SettingsCheck) *Machine {
	agent := fleet.DaemonStatus{Kind: fleet.AgentKind}
	agent.Settings = &replica.SettingsReport{Check: &check}
	return &Machine{ID: host + ":5050", Host: host, Daemons: []fleet.DaemonStatus{agent}}
}

func TestPatternsMustMatchMachines(t *testing.T) {
	t.Parallel()
	off := []Daemon{{fleet.AgentKind, "gpu-1"}}
	for _, c := range []struct {
		name, hosts, want string
		down              []Daemon
		isCurrent         bool
	}{
		{name: "a match", hosts: `"CAD-*"`},
		{name: "a typo beside a match", hosts: `"cad-*", "cda-2"`, want: `"cda-2" matches no machine`},
		{name: "one is off", hosts: `"cad-*", "gpu-*"`, down: off},
		{name: "all are off", hosts: `"gpu-*"`, down: off, want: "none can try"},
		{name: "all are off, and the block stays", hosts: `"gpu-*"`, down: off, isCurrent: true},
		{name: "the machines have left", hosts: `"gpu-*"`, isCurrent: true, want: "matches no machine"},
	} {
		p := &Plan{Down: c.down, machines: []*Machine{agentOn("cad-1", replica.SettingsCheck{})}}
		p.target = clusterfile.Revision{Number: 2, Text: "machines \"some\" {\n  hosts = [" + c.hosts + "]\n}\n"}
		if c.isCurrent {
			p.before.Document.Current = p.target
		}
		if err := p.checkGroups(); (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %q", c.name, err, c.want)
		}
	}
}

func TestEqualAnswersAreShownOnce(t *testing.T) {
	t.Parallel()
	restart := replica.SettingsCheck{Effect: replica.RestartDaemon, Changes: []replica.SettingChange{{Path: "log.level", New: `"debug"`}}}
	own := replica.SettingsCheck{Effect: replica.NoEffect, Overridden: []string{"log.level"}}
	p := &Plan{machines: []*Machine{agentOn("a", restart), agentOn("b", own), agentOn("c", restart)}}
	if err := p.readAnswers(); err != nil {
		t.Fatal(err)
	}
	var got strings.Builder
	p.Show(&got)
	const want = `On a, c:
  The agent restarts.
    + log.level = "debug"

On b:
  The agent keeps running as it is.
    ! log.level is overridden by the machine's own file

`
	if got.String() != want {
		t.Errorf("got\n%s", &got)
	}
}
