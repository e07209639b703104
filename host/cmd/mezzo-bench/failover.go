package main

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net"
	"runtime"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/host/internal/link"
	"github.com/mezzo-cluster/mezzo/host/internal/link/transport"
	"github.com/mezzo-cluster/mezzo/host/sim/crowd"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	"github.com/mezzo-cluster/mezzo/sdk/framework"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
)

// failover measures how fast the next leader takes over.
type failover struct {
	masters

	rounds   int
	overflow overflow
	// mastersCPU and agentsCPU are the CPU seconds of the last round.
	mastersCPU, agentsCPU float64
}

// quietTime is how long the cluster runs before each kill. Agents treat a connection that ends at once as a failed attempt.
const quietTime = 7 * time.Second

// mostDialing is how many agents connect at a time. Unlike real ones, they share their CPUs, and more would miss the deadline for
// their half of the handshake.
const mostDialing = 4000

func newFailover(r *report, bin *string) *cobra.Command {
	f := &failover{masters: masters{followers: 2, opa: true}}
	cmd := f.command(r, bin, "failover", "Kill the leader of three masters, and time the first offer and the agents' return", f.run)
	countFlag(cmd, &f.agents, "agents", 1, "number of simulated agents; those beyond the limit on open files disconnect after registering")
	cmd.Flags().IntVar(&f.tasks, "tasks", 5, "number of tasks on all of them together")
	cmd.Flags().IntVar(&f.rounds, "rounds", 9, "how often to kill the leader")
	cmd.Flags().BoolVar(&f.secured, "tls", false, "use mutual TLS, and compare with bare handshakes")
	return cmd
}

func (f *failover) run(ctx context.Context) (figures []figure, err error) {
	if f.agents > 2*mostConnected() {
		return nil, errTooManyAgents(2 * mostConnected())
	}
	var bare time.Duration
	if f.secured {
		bare, err = handshakes(f.tls, f.agents)
	}
	if err == nil {
		err = f.startSearching(ctx)
	}
	offers, returns := make([]time.Duration, max(1, f.rounds)), make([]time.Duration, max(1, f.rounds))
	first := f.crowd.Epoch()
	for i := 0; i < len(offers) && err == nil; i++ {
		offers[i], returns[i], err = f.round(ctx)
	}
	figures = []figure{
		{"connected_agents", "", min(f.agents, mostConnected()), ""},
		{"first_offer", "ms", quantilesOf(offers), "p50 < 1500"},
		{"all_agents_registered", "ms", quantilesOf(returns), "10000 for 20,000 agents without TLS"},
		{"masters_cpu", "s", f.mastersCPU, ""},
		{"agents_cpu", "s", f.agentsCPU, ""},
		{"elections", "", f.crowd.Epoch() - first, ""},
	}
	if f.secured {
		figures = append(figures, figure{"bare_handshakes", "ms", milliseconds(bare), ""},
			figure{"registered_to_handshakes", "times", quantilesOf(returns).P50 / milliseconds(bare), "1.5 for 20,000 agents"})
	}
	return figures, err
}

// startSearching starts agents that find the leader as real ones do.
func (f *failover) startSearching(ctx context.Context) error {
	leader, err := f.leader(ctx)
	if err != nil {
		return err
	}
	first := slices.Index(f.agent.Masters, leader.master)
	addresses := slices.Concat(f.agent.Masters[first:], f.agent.Masters[:first]) // redirects would slow down the setup

	_ = backoff.Sleep(ctx, time.Second) // the leader records the followers' addresses
	dialing := make(chan struct{}, mostDialing)
	add := func(to *crowd.Crowd, n int, when func(link.Dial) link.Dial) error {
		r, err := f.registration(n)
		finder, dialErr := transport.NewFinder(&f.agent, slog.Default())
		if err := cmp.Or(err, dialErr); err != nil {
			return err
		}
		return to.Add(ctx, r, addresses, when(func(ctx context.Context, master string) (net.Conn, error) {
			dialing <- struct{}{}
			defer func() { <-dialing }()
			return finder.Dial(ctx, master)
		}))
	}
	extra := max(0, f.agents-mostConnected())
	f.overflow.reserve()()
	for n := 0; n < extra && err == nil; n++ {
		err = add(&f.overflow.crowd, n, f.overflow.inTurn)
	}
	if err == nil {
		err = f.overflow.leave(ctx, 0)
	}
	for n := extra; n < f.agents && err == nil; n++ {
		if n < 2*extra {
			err = add(&f.crowd, n, f.overflow.afterwards)
		} else {
			err = add(&f.crowd, n, func(dial link.Dial) link.Dial { return dial })
		}
	}
	if err != nil {
		return err
	}
	return f.crowd.Registered(ctx, 0)
}

// round kills the leader. It returns when a framework had its first offer, and when all agents were back.
func (f *failover) round(ctx context.Context) (offer, back time.Duration, _ error) {
	_, err := f.leader(ctx) // restarts the master of the last round
	runtime.GC()            // the garbage of the setup isn't part of the failover
	if err = cmp.Or(err, backoff.Sleep(ctx, quietTime)); err != nil {
		return 0, 0, err
	}
	// A busy machine may have caused an election in the meantime. Killing a follower would cause no failover.
	leader, err := f.leader(ctx)
	if err != nil {
		return 0, 0, err
	}
	progress("killing the leader")
	killed, connect, began := f.crowd.Epoch(), f.overflow.reserve(), time.Now()
	_ = leader.masterProcess.Process.Kill()
	_ = leader.masterProcess.Wait()
	connect()
	cpu := f.countCPU()
	offered := make(chan time.Duration, 1)
	go func() {
		for !f.offered(ctx) && backoff.Sleep(ctx, 100*time.Millisecond) == nil { //nolint:revive // tries again
		}
		offered <- time.Since(began)
	}()
	if err := cmp.Or(f.overflow.leave(ctx, killed), f.crowd.Registered(ctx, killed)); err != nil {
		return 0, 0, err
	}
	back = time.Since(began)
	f.mastersCPU, f.agentsCPU = cpu()
	tasks, err := f.client.Tasks(ctx)
	if err == nil && len(tasks.Active) != f.tasks {
		err = fmt.Errorf("the new leader has %d of %d tasks", len(tasks.Active), f.tasks)
	}
	return <-offered, back, err
}

// offered subscribes until there is an offer, or the stream ends.
func (f *failover) offered(ctx context.Context) bool {
	s, err := framework.Subscribe(ctx, f.client.Client, &scheduler.Call_Subscribe{FrameworkInfo: longRunning()})
	if err != nil {
		return false
	}
	defer s.Close()
	for {
		if e, err := s.Next(); err != nil || e.GetOffers() != nil {
			return err == nil
		}
	}
}
