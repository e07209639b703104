package scheduler

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"sync/atomic"
	"time"

	"golang.org/x/sync/singleflight"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/master"
)

const (
	// witnessTimeout applies to each call to the master or an agent. maxQuestions limits the concurrent calls to agents.
	witnessTimeout = 2 * time.Second
	maxQuestions   = 32
	// reconnectTime is how long running agents may take to find a new master.
	reconnectTime = 20 * time.Second
)

// verdict says whether an agent answered when the master tried to reach it.
type verdict int

const (
	// undecided means that the master wasn't asked, or can't tell now.
	undecided verdict = iota
	agentAnswers
	agentSilent
)

// witness asks the master whether an agent is alive. When a new leader has never reached an instance, the cause could be a firewall
// or a dead machine. The master can tell which, because agents connect to the master. A witness is safe for concurrent use.
type witness struct {
	questions singleflight.Group
	asking    atomic.Int32
	// settled is the deadline for missing agents to reconnect to the master. It's nil until the first agent list arrives.
	settled atomic.Pointer[time.Time]
	// mostMissing is true if most agents in the last list were disconnected. Only noteAgents uses it, so it needs no lock.
	mostMissing bool
}

// noteAgents updates w.settled from the latest agent list. If most agents are missing, the master is probably new, so
// the agents get reconnectTime to connect to it. Only one goroutine may call noteAgents.
func (w *witness) noteAgents(agents []*fleet.Agent, now time.Time) {
	missing := 0
	for _, a := range agents {
		if a.Closed && !a.Deactivated {
			missing++
		}
	}
	before := w.mostMissing
	w.mostMissing = 2*missing > len(agents)
	if !w.mostMissing {
		w.settled.Store(&now)
	} else if !before {
		w.settled.Store(new(now.Add(reconnectTime)))
	}
}

// ask returns whether an agent answers the master. Concurrent calls for the same agent share one request.
func (w *witness) ask(ctx context.Context, masters *leader.Client, agent string) verdict {
	answer, _, _ := w.questions.Do(agent, func() (any, error) {
		defer w.asking.Add(-1)
		if w.asking.Add(1) > maxQuestions || !masterAnswers(ctx, masters) {
			return undecided, nil
		}
		return callAgent(ctx, masters, agent), nil
	})
	v, _ := answer.(verdict)
	if settled := w.settled.Load(); v == agentSilent && (settled == nil || time.Now().Before(*settled)) {
		return undecided
	}
	return v
}

// masterAnswers reports whether the leading master answers in time. If it doesn't, an agent's silence means nothing.
func masterAnswers(ctx context.Context, masters *leader.Client) bool {
	began := time.Now()
	ctx, cancel := context.WithTimeout(ctx, 5*witnessTimeout) // long enough for the client to give up on a dead master and try the next
	defer cancel()
	_, err := masters.Operator(ctx, &master.Call{Type: master.Call_GET_VERSION.Enum()})
	return err == nil && time.Since(began) < witnessTimeout
}

func callAgent(ctx context.Context, masters *leader.Client, agent string) verdict {
	ctx, cancel := context.WithTimeout(ctx, witnessTimeout)
	defer cancel()
	response, err := masters.Do(ctx, leader.Request{Method: http.MethodGet, Path: "/agents/" + url.PathEscape(agent) + "/version"})
	if err == nil {
		_, err = leader.Read(response)
	}
	switch {
	case err == nil, leader.IsStatus(err, http.StatusForbidden):
		return agentAnswers
	case errors.Is(err, context.DeadlineExceeded), leader.IsStatus(err, http.StatusBadGateway), leader.IsStatus(err, http.StatusNotFound):
		return agentSilent
	}
	return undecided
}

// needsWitness reports whether to ask the master if a failed probe's agent is alive. A refused connection already shows that it is.
func (b *probe) needsWitness() bool {
	return b.err != nil && b.condition == job.Reachable && !b.passed && b.verdict != agentAnswers && !(b.met && isRefusal(b.err))
}

// judgeUnreached handles a failed probe of an instance that this scheduler has never reached as the leader. It reports whether the failure
// is harmless: for example, a firewall is in the way, or the instance isn't meant to listen. After a harmless failure, the prober
// stops asking the master whether the agent is alive, so that a later restart of the agent doesn't count against the instance.
func (p *prober) judgeUnreached(b *probe) (harmless bool) {
	switch {
	case !b.needsWitness():
		b.failures = 0
		p.report(b, "", false)
		return true
	case b.verdict == undecided:
		b.failures = 0
	case b.failures == 0:
		b.failures, p.troubled[b.instance.Agent] = 1, true
	default:
		p.report(b, "the scheduler can't connect, and the agent doesn't answer the master: "+b.err.Error(), false)
	}
	return false
}
