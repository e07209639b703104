package scheduler

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/container/netcheck"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

const (
	// probeRound is how often due probes start, and maxProbes how many can be under way.
	probeRound = 500 * time.Millisecond
	maxProbes  = 500
	// maxSecure probes can use HTTPS at once. Handshakes take turns, so hundreds at once would use up each other's timeouts.
	maxSecure = 16
	// reachTimeout is how long a machine may take to accept a connection.
	reachTimeout job.Duration = "1s"
)

// prober makes the health checks that agents don't. It also connects to every instance with a port: when a machine dies, nothing
// else tells for over a minute that its instances must get no more requests. It's outside the network cluster, so it uses only agents' addresses.
type prober struct {
	session *session
	secure  chan struct{}
	probes  map[probeKey]*probe
	results chan *probe
	running int
	budget  netcheck.Budget
	startup errgroup.Group
	witness witness
	// troubled has the agents where a probe has just begun to fail.
	troubled map[string]bool
	// agentPorts has the ports of the listed agents, by their IDs. It's replaced only if they have changed.
	agentPorts atomic.Pointer[map[string]int]
}

type probeKey struct {
	instance  string
	condition job.Condition
}

type probe struct {
	job.Check

	instance  *job.Instance
	condition job.Condition
	address   string
	next      time.Time
	busy      bool
	err       error
	// ofMachine is set if the address is the agent's own.
	ofMachine bool
	// met is what the core knows. passed is set after the first success.
	met, passed bool
	failures    int
	reported    time.Time
	// verdict is the master's latest, if the probe has needed one.
	verdict verdict
}

func newProbe(t *job.Task, i *job.Instance, condition job.Condition, c job.Check) *probe {
	met, address := i.Unmet&condition == 0, i.AddressOf(i.Ports[t.PortIndex(c.Port)])
	// Health is unmet until it has passed, and an instance is reachable until it has passed and then failed.
	return &probe{Check: c, instance: i, condition: condition, address: address, met: met, passed: met != (condition == job.Reachable)}
}

func newProber(s *session) *prober {
	p := &prober{session: s, results: make(chan *probe, maxProbes), troubled: map[string]bool{}, secure: make(chan struct{}, maxSecure)}
	p.startup.SetLimit(maxStartupProbes)
	return p
}

func (p *prober) run(ctx context.Context) error {
	var seen *job.State
	var seenPorts *map[string]int
	for rounds := time.Tick(probeRound); ; {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case done := <-p.results:
			p.running, done.busy = p.running-1, false
			if p.probes[probeKey{done.instance.ID, done.condition}] == done { // otherwise, its instance has ended or has a new address
				p.judge(done)
			}
		case <-rounds:
			if state, ports := p.session.team.State(), p.agentPorts.Load(); state != seen || ports != seenPorts {
				seen, seenPorts = state, ports
				p.list(state)
			}
			p.start(ctx)
		}
	}
}

// list brings the probes up to date.
func (p *prober) list(state *job.State) {
	known := p.probes
	p.probes = map[probeKey]*probe{}
	add := func(t *job.Task, i *job.Instance, condition job.Condition, c job.Check) {
		key := probeKey{i.ID, condition}
		if p.probes[key] = known[key]; known[key] == nil || known[key].instance.Address != i.Address {
			p.probes[key] = newProbe(t, i, condition, c)
		} else if !known[key].busy {
			known[key].Check = c // the settings are the same, but the old copy may belong to a version that is gone
		}
	}
	for _, j := range state.Jobs() {
		for _, i := range state.Instances(j.Name) {
			if i.Phase != job.Running {
				continue
			}
			t := j.TaskOf(i)
			for n := 1; n < len(t.Health); n++ {
				add(t, i, job.Healthy<<n, t.Health[n])
			}
			switch n := slices.IndexFunc(t.Ports, func(p job.Port) bool { return p.Protocol != "udp" && !p.Private && p.HostIP == "" }); {
			case i.Unmet&^job.Reachable != 0:
			case n >= 0 && t.Ports[n].Name != job.GangPort && !t.NoPortCheck:
				add(t, i, job.Reachable, job.Check{Port: t.Ports[n].Name, Timeout: reachTimeout})
			case t.OnCluster() && j.Spec().Type != job.Batch:
				p.addMachineProbe(i, known[probeKey{i.ID, job.Reachable}])
			}
		}
	}
}

func (p *prober) start(ctx context.Context) {
	now, tries := time.Now(), machineTries{}
	for _, b := range p.probes {
		due := now.After(b.next) || b.condition == job.Reachable && p.troubled[b.instance.Agent]
		if due && !b.busy && p.running < maxProbes {
			p.running, b.busy = p.running+1, true
			try := tries.share(b, func() error { return p.try(ctx, b) })
			go func() {
				b.err = try()
				if b.needsWitness() {
					b.verdict = p.witness.ask(ctx, p.session.team.Masters, b.instance.Agent)
				}
				p.results <- b
			}()
		}
	}
	clear(p.troubled)
}

// try doesn't follow redirects, so jobs can't make the scheduler call anything but their own ports.
func (p *prober) try(ctx context.Context, b *probe) (err error) {
	defer p.session.catchPanic(&err)
	if b.HTTPS && b.Path != "" {
		select {
		case p.secure <- struct{}{}:
			defer func() { <-p.secure }()
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	ctx, cancel := context.WithTimeout(ctx, min(cmp.Or(b.Timeout.Value(), time.Minute), time.Minute))
	defer cancel()
	r := isolator.CheckRequest{Scheme: "tcp", Address: b.address, Path: b.Path}
	if b.Path != "" {
		r.Scheme = scheme(b.Check)
	}
	status, err := p.budget.RunRemote(ctx, r)
	if b.ofMachine && isRefusal(err) { // containers keep working while their agent is down
		return nil
	}
	if status >= http.StatusBadRequest {
		return fmt.Errorf("GET %s: status %d", b.Path, status)
	}
	return err
}

func (p *prober) judge(b *probe) {
	// With many probes, each is made less often. They drift apart, so that every agent gets one soon.
	pause, age := max(b.Interval.Value(), probeRound+rand.N(1+time.Duration(len(p.probes))*4*time.Millisecond)), time.Since(b.instance.Started)
	switch {
	case errors.Is(b.err, netcheck.ErrBusy):
		return // the probe has no result, so it stays due
	case b.err == nil:
		b.passed, b.failures = true, 0
		p.report(b, "", false)
	case b.condition != job.Reachable:
		if b.passed || age >= b.Grace.Value() {
			b.failures++
		}
		p.report(b, "health check failed: "+b.err.Error(), b.failures >= b.Failures)
	case !b.passed:
		if harmless := p.judgeUnreached(b); harmless {
			pause += min(age/2, time.Minute)
		}
	case b.failures == 0:
		b.failures, p.troubled[b.instance.Agent] = 1, true
	default:
		p.report(b, "the scheduler can't connect: "+b.err.Error(), false)
	}
	b.next = time.Now().Add(pause)
}

// report tells the core of a change at once, and of a lasting problem's latest cause every 10 seconds.
func (p *prober) report(b *probe, problem string, fatal bool) {
	if s := p.session; b.met != (problem == "") || fatal || problem != "" && time.Since(b.reported) >= 10*time.Second {
		b.met, b.reported = problem == "", time.Now()
		s.post(func() { s.core.Probed(b.instance.ID, b.condition, problem, fatal) })
	}
}
