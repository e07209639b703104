package main

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/sim/crowd"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/internal/container/clusternet"
	"github.com/mezzo-cluster/mezzo/sdk/document"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
)

// leaseRequest is the entry of an agent that needs one block.
const leaseRequest = `{"hostname":"m%d","public_key":%q,"endpoint":"198.18.%d.%d:5054","mtu":1420,"wants":[{"principal":"shop","addresses":1}]}`

func newLeases(r *report, bin *string) *cobra.Command {
	m := &masters{plugins: `plugin "hook" "cluster" {}`}
	cmd := m.command(r, bin, "leases", "Measure how soon agents have their leases of addresses, and know a new peer", func(ctx context.Context) ([]figure, error) {
		m.crowd.Reads = []string{clusternet.Name}
		if err := m.startAgents(ctx, &m.crowd, 0, m.agents); err != nil {
			return nil, err
		}
		network := document.Key{Owner: clusternet.Name, Name: "network"}
		if err := m.crowd.AwaitDocument(ctx, network, []byte(`{"range":"10.64.0.0/12"}`)); err != nil {
			return nil, err
		}
		shop, err := m.startShop(ctx)
		if err != nil {
			return nil, err
		}
		if err := shop.launch(ctx, m.agents); err != nil {
			return nil, err
		}
		cpu := m.countCPU()
		all, err := timeLeases(ctx, m.crowd.Copies(), 0)
		mastersCPU, agentsCPU := cpu()
		if err := cmp.Or(err, m.startAgents(ctx, &m.crowd, m.agents, m.agents+1), shop.launch(ctx, 1)); err != nil {
			return nil, err
		}
		one, err := timeLeases(ctx, m.crowd.Copies(), m.agents)
		return []figure{
			{"all_leases_seconds", "s", all.Seconds(), "5 for 1,000 agents"},
			{"master_cpu_seconds", "s for that", mastersCPU, ""},
			{"agents_cpu_seconds", "s for that", agentsCPU, ""},
			{"new_peer_seconds", "s", one.Seconds(), "5 for 1,000 agents"},
		}, err
	})
	countFlag(cmd, &m.agents, "agents", 1000, "number of simulated agents")
	cmd.Flags().BoolVar(&m.secured, "tls", false, "use mutual TLS")
	return cmd
}

// shop is a framework with one task on each agent's network, because agents get blocks only for their tasks.
type shop struct {
	offers  chan heldOffer
	running chan struct{}
	served  map[string]bool // by agent ID
}

func (m *masters) startShop(ctx context.Context) (*shop, error) {
	info := &mesos.FrameworkInfo{User: proto.String("root"), Name: proto.String("shop"), Principal: proto.String("shop")}
	s, err := subscribeWith(ctx, m.all[0].master, "", &scheduler.Call_Subscribe{FrameworkInfo: info})
	if err != nil {
		return nil, err
	}
	f := &shop{offers: make(chan heldOffer, mostOffers), running: make(chan struct{}, m.agents+1), served: map[string]bool{}}
	go func() { m.fail(s.serve(ctx, f.offers, f.updated)) }()
	return f, nil
}

func (f *shop) updated(ctx context.Context, s *testScheduler, status *mesos.TaskStatus, _ time.Time) error {
	if status.GetState() > mesos.TaskState_TASK_RUNNING && status.GetState() != mesos.TaskState_TASK_STAGING {
		return fmt.Errorf("a task is %s: %s", status.GetState(), status.GetMessage())
	}
	err := s.acknowledge(ctx, status)
	if status.GetState() == mesos.TaskState_TASK_RUNNING {
		select {
		case f.running <- struct{}{}:
		default: // updates may be repeated
		}
	}
	return err
}

// launch starts a task on each of n more agents, and waits until they run. It holds the other offers, so that the allocator is idle.
func (f *shop) launch(ctx context.Context, n int) error {
	for launched, running := 0, 0; launched < n || running < n; {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-f.running:
			running++
		case o := <-f.offers:
			agent := o.GetAgentId().GetValue()
			if f.served[agent] {
				continue
			}
			f.served[agent], launched = true, launched+1
			t := sleeper(fmt.Sprint("connected-", len(f.served)), o.Offer)
			t.Container = &mesos.ContainerInfo{Type: mesos.ContainerInfo_MESOS.Enum(), NetworkInfos: []*mesos.NetworkInfo{{Name: proto.String(clusternet.Name)}}}
			if err := o.by.launch(ctx, o.Offer, []*mesos.TaskInfo{t}); err != nil {
				return err
			}
		}
	}
	return nil
}

// timeLeases has agents[first:] ask for a block at the same time. It returns how long it takes until every agent has all leases.
func timeLeases(ctx context.Context, agents []crowd.Copy, first int) (time.Duration, error) {
	began, errs := time.Now(), make([]error, len(agents))
	var all sync.WaitGroup
	for n, a := range agents {
		all.Go(func() {
			if n >= first {
				errs[n] = askForLease(ctx, a, n)
			}
			if errs[n] == nil {
				errs[n] = awaitLeases(ctx, a, agents[first:])
			}
		})
	}
	all.Wait()
	return time.Since(began), cmp.Or(errs...)
}

func askForLease(ctx context.Context, a crowd.Copy, n int) error {
	var key [32]byte
	_, _ = rand.Read(key[:]) // it never fails
	_, err := a.Write(ctx, document.Change{
		Key: document.Key{Owner: clusternet.Name, Name: document.AgentEntry(a.AgentID)}, Audience: document.Cluster,
		Data: fmt.Appendf(nil, leaseRequest, n, base64.StdEncoding.EncodeToString(key[:]), n/256, n%256),
	})
	return err
}

// awaitLeases waits until an agent has the leases of its peers, each with a block.
func awaitLeases(ctx context.Context, a crowd.Copy, peers []crowd.Copy) error {
	for mark := replica.Mark(0); len(peers) > 0; {
		var changed <-chan struct{}
		_, mark, changed = a.Since(mark, func(document.Key) bool { return false })
		for ; len(peers) > 0; peers = peers[1:] {
			lease := a.Get(document.Key{Owner: clusternet.Name, Name: "leases/" + peers[0].AgentID})
			if lease.Version == 0 {
				break
			}
			if !bytes.Contains(lease.Data, []byte(`"prefix"`)) {
				return fmt.Errorf("a lease has no block: %s", lease.Data)
			}
		}
		if len(peers) > 0 {
			select {
			case <-changed:
			case <-ctx.Done():
				return fmt.Errorf("agent %s lacks the lease of %s: %w", a.AgentID, peers[0].AgentID, ctx.Err())
			}
		}
	}
	return nil
}
