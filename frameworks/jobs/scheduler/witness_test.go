package scheduler

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

// relayingMaster starts a fake master. The agent ID in a request determines how the master responds.
func relayingMaster(t *testing.T) (*leader.Client, *httptest.Server) {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch strings.TrimSuffix(strings.TrimPrefix(r.URL.Path, "/agents/"), "/version") {
		case "disconnected":
			w.WriteHeader(http.StatusBadGateway)
		case "unknown":
			w.WriteHeader(http.StatusNotFound)
		case "busy":
			w.WriteHeader(http.StatusTooManyRequests)
		case "frozen":
			<-r.Context().Done()
		}
	}))
	t.Cleanup(s.Close)
	masters, err := leader.New(leader.Config{Masters: []string{s.URL}})
	must(t, err)
	return masters, s
}

func TestWitnessAsksTheMaster(t *testing.T) {
	t.Parallel()
	masters, server := relayingMaster(t)
	var w witness
	w.noteAgents([]*fleet.Agent{{}, {}, {Closed: true}}, time.Now())
	for agent, want := range map[string]verdict{
		"running": agentAnswers, "disconnected": agentSilent, "unknown": agentSilent, "frozen": agentSilent, "busy": undecided,
	} {
		if got := w.ask(t.Context(), masters, agent); got != want {
			t.Errorf("%s: the verdict is %d, want %d", agent, got, want)
		}
	}
	server.Close()
	if got := w.ask(t.Context(), masters, "disconnected"); got != undecided {
		t.Errorf("without a master, the verdict is %d", got)
	}
}

func TestWitnessLetsAgentsFindANewMaster(t *testing.T) {
	t.Parallel()
	masters, _ := relayingMaster(t)
	mostMissing := []*fleet.Agent{{}, {Closed: true}, {Closed: true}}
	for since, want := range map[time.Duration]verdict{0: undecided, reconnectTime: agentSilent} {
		var w witness
		w.noteAgents(mostMissing, time.Now().Add(-since))
		w.noteAgents(mostMissing, time.Now())
		if got := w.ask(t.Context(), masters, "disconnected"); got != want {
			t.Errorf("after %s, the verdict is %d, want %d", since, got, want)
		}
	}
}

func TestInstancesThatTheLeaderHasNeverReached(t *testing.T) {
	t.Parallel()
	timeout := errors.New("timeout")
	for name, c := range map[string]struct {
		err      error
		verdicts []verdict
		serves   bool
	}{
		"dead machine":            {timeout, []verdict{undecided, agentSilent, agentSilent}, false},
		"agent is slow once":      {timeout, []verdict{agentSilent, agentAnswers}, true},
		"machine returns":         {timeout, []verdict{agentSilent, agentSilent, agentAnswers}, true},
		"firewall, agent restart": {timeout, []verdict{agentAnswers, agentSilent, agentSilent}, true},
		"no master":               {timeout, []verdict{undecided, undecided, undecided}, true},
		"nothing listens":         {syscall.ECONNREFUSED, []verdict{agentSilent, agentSilent}, true},
	} {
		p := newProber(&session{inbox: make(chan func(), 10)})
		i := &job.Instance{Ports: []job.BoundPort{{Number: 80}}}
		b := newProbe(&job.Task{Ports: []job.Port{{Name: "http"}}}, i, job.Reachable, job.Check{Port: "http"})
		for _, v := range c.verdicts {
			if b.err = c.err; b.needsWitness() {
				b.verdict = v
			}
			p.judge(b)
		}
		if b.met != c.serves {
			t.Errorf("%s: the instance gets requests: %t", name, b.met)
		}
	}
}
