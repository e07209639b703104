package rollout

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/host/client/fleet"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
)

func TestMasterWaitsUntilTheOthersAreSettled(t *testing.T) {
	t.Parallel()
	failure := &replica.SettingsFailure{Revision: 1}
	for name, c := range map[string]struct {
		kind           string
		report         replica.SettingsReport
		blocks, hasOne bool
	}{
		"settled":                {fleet.MasterKind, replica.SettingsReport{Revision: 1}, false, true},
		"about to restart":       {fleet.MasterKind, replica.SettingsReport{Revision: 1, Changing: true}, true, false},
		"in a trial":             {fleet.SchedulerKind, replica.SettingsReport{Revision: 2, Trial: "a"}, true, false},
		"an agent":               {fleet.AgentKind, replica.SettingsReport{Revision: 2, Trial: "a"}, false, false},
		"a number that's reused": {fleet.MasterKind, replica.SettingsReport{Revision: 1, Failure: failure}, false, false},
	} {
		other := fleet.DaemonStatus{Kind: c.kind}
		other.Reported, other.Settings = true, &c.report
		s := &survey{machines: map[string]*Machine{}}
		s.add(other)
		if err := s.checkQuorum(&Machine{}); (err != nil) != c.blocks {
			t.Errorf("%s: the check of the quorum gives %v", name, err)
		}
		if err := s.checkReports(s.sorted(), runs(1, "")); (err == nil) != c.hasOne {
			t.Errorf("%s: the check for revision 1 gives %v", name, err)
		}
	}
}

func TestAgentCantAnswerForAnother(t *testing.T) {
	t.Parallel()
	m := agentOn("a", replica.SettingsCheck{})
	m.Daemons = append(m.Daemons, m.Daemons[0])
	m.Daemons[1].AgentID = "other"
	if err := (&Plan{machines: []*Machine{m}}).readAnswers(); err == nil {
		t.Error("two agents on one machine are accepted")
	}
}
