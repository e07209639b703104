package plugintest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/proto/convert/allocatorconv"
	"github.com/mezzo-cluster/mezzo/sdk/proto/handshake"
	allocatorv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/allocator/v1"
)

// probeAllocator opens a stream and waits for the plugin's first message.
func probeAllocator(ctx context.Context, conn grpc.ClientConnInterface) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := allocatorv1.NewAllocatorServiceClient(conn).Run(ctx)
	if err != nil {
		return err
	}
	// If the plugin accepts the stream, it reports its progress. Otherwise it ends the stream.
	if err := stream.Send(newBooks().snapshot()); err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	_, err = stream.Recv()
	return err
}

// allocatorPlugin is a configured plugin with a stream to it.
type allocatorPlugin struct {
	*plugin
	*books
	stream    grpc.BidiStreamingClient[allocatorv1.RunRequest, allocatorv1.RunResponse]
	client    allocatorv1.AllocatorServiceClient
	responses chan *allocatorv1.RunResponse
	ended     chan error
	considers uint64
	refuse    bool // refuse all proposals, also valid ones
	stale     bool // proposals may be based on an older snapshot
	refusals  int
}

// allocator starts a plugin and sends it a snapshot of the cluster.
func (b *bench) allocator(k *books) *allocatorPlugin {
	p := b.ready(b.dataDir())
	return b.run(p, k)
}

// run opens a stream and sends a snapshot of the cluster.
func (b *bench) run(p *plugin, k *books) *allocatorPlugin {
	a := &allocatorPlugin{
		plugin: p, books: k, client: allocatorv1.NewAllocatorServiceClient(p.conn),
		responses: make(chan *allocatorv1.RunResponse, 100), ended: make(chan error, 1),
	}
	ctx, cancel := context.WithCancel(b.ctx)
	b.onEnd(cancel)
	var err error
	if a.stream, err = a.client.Run(ctx); err != nil {
		b.fatalf("Run: %v", err)
	}
	go func() {
		for {
			r, err := a.stream.Recv()
			if err != nil {
				a.ended <- err
				return
			}
			select {
			case a.responses <- r:
			case <-ctx.Done():
				return
			}
		}
	}()
	a.send(k.snapshot())
	return a
}

func (a *allocatorPlugin) send(r *allocatorv1.RunRequest) {
	if err := a.stream.Send(r); err != nil && !errors.Is(err, io.EOF) {
		a.bench.fatalf("send to the plugin: %v", err)
	}
}

// tell sends updates.
func (a *allocatorPlugin) tell(updates ...*allocatorv1.Update) {
	a.seq += uint64(len(updates))
	a.send(&allocatorv1.RunRequest{Message: &allocatorv1.RunRequest_Updates{Updates: &allocatorv1.Updates{Sequence: a.seq, Updates: updates}}})
}

// until handles the plugin's messages until a condition is true.
func (a *allocatorPlugin) until(what string, condition func() bool) {
	timer := time.NewTimer(a.bench.Timeout)
	defer timer.Stop()
	for !condition() {
		select {
		case r := <-a.responses:
			a.take(r)
		case err := <-a.ended:
			a.bench.fatalf("the stream ended while waiting until %s: %v", what, err)
		case <-timer.C:
			a.bench.fatalf("timed out after %v waiting until %s. %s", a.bench.Timeout, what, a.account())
		}
	}
}

// account summarizes what the plugin has done so far.
func (a *allocatorPlugin) account() string {
	var without []string
	for _, agent := range sorted(a.agents) {
		if agent.Active && a.free(agent.ID).Contains(agent.Total) {
			without = append(without, agent.ID)
		}
	}
	return fmt.Sprintf("Of %d agents, %d are still completely free: %.200q. The last Progress was for update %d of %d",
		len(a.agents), len(without), without, a.considers, a.seq)
}

// settled waits until the plugin has considered all updates, and then a little longer for late proposals.
func (a *allocatorPlugin) settled() {
	a.until(fmt.Sprintf("the plugin reports Progress for update %d", a.seq), func() bool { return a.considers >= a.seq })
	timer := time.NewTimer(1500 * time.Millisecond)
	defer timer.Stop()
	for {
		select {
		case r := <-a.responses:
			a.take(r)
		case <-timer.C:
			return
		case err := <-a.ended:
			a.bench.fatalf("the stream ended: %v", err)
		}
	}
}

// take checks a message of the plugin and answers it.
func (a *allocatorPlugin) take(r *allocatorv1.RunResponse) {
	b := a.bench
	switch m := r.GetMessage().(type) {
	case *allocatorv1.RunResponse_Allocations:
		if n := len(m.Allocations.GetAllocations()); n > handshake.MaxBatch {
			b.fatalf("a message has %d allocations, more than %d", n, handshake.MaxBatch)
		}
		answers := &allocatorv1.Answers{}
		for _, p := range m.Allocations.GetAllocations() {
			answers.Answers = append(answers.Answers, a.answer(p))
		}
		a.send(&allocatorv1.RunRequest{Message: &allocatorv1.RunRequest_Answers{Answers: answers}})
	case *allocatorv1.RunResponse_Rescissions:
		// Nothing is rescinded, as if the frameworks had already accepted their offers.
		if _, err := allocatorconv.RescissionsFromProto(m.Rescissions); err != nil {
			b.fatalf("%v", err)
		}
	case *allocatorv1.RunResponse_Notices:
		a.checkNotices(m.Notices)
	case *allocatorv1.RunResponse_Progress:
		if n := m.Progress.GetSequence(); n > a.seq || n < a.considers {
			b.errorf("Progress is for update %d, but the previous one was for update %d, and the last update was %d", n, a.considers, a.seq)
		}
		a.considers = m.Progress.GetSequence()
	case *allocatorv1.RunResponse_SnapshotRequest:
		if m.SnapshotRequest.GetReason() == "" {
			b.errorf("SnapshotRequest has no reason")
		}
		a.send(a.snapshot())
	}
}

func (a *allocatorPlugin) answer(p *allocatorv1.Allocation) *allocatorv1.Answer {
	proposal, err := allocatorconv.AllocationFromProto(p)
	if err == nil && proposal.Resources.Unallocate().String() != proposal.Resources.String() {
		err = fmt.Errorf("the resources of proposal %d have an allocation role; only the proposal itself should have one", proposal.ID)
	}
	if err == nil && a.refuse {
		a.refusals++
		a.lastID = max(a.lastID, proposal.ID)
		return allocatorconv.AnswerToProto(allocator.Answer{ID: p.GetId(), Refused: "this test refuses everything"})
	}
	if err == nil {
		err = a.judge(proposal)
	}
	if err != nil {
		if !a.stale {
			a.bench.errorf("%v", err)
		}
		a.lastID = max(a.lastID, p.GetId())
		return allocatorconv.AnswerToProto(allocator.Answer{ID: p.GetId(), Refused: err.Error()})
	}
	return allocatorconv.AnswerToProto(allocator.Answer{ID: p.GetId(), OfferID: fmt.Sprintf("offer-%d", p.GetId())})
}

// full returns a condition: the framework has been offered something on each active agent.
func (a *allocatorPlugin) full(framework string) func() bool {
	return func() bool {
		active := 0
		for _, agent := range a.agents {
			if agent.Active {
				active++
			}
		}
		return len(a.holders(framework)) == active
	}
}

func cluster(agents int) *books {
	k := newBooks()
	k.addAgents(agents)
	k.addFramework("framework-1", "dev")
	return k
}

func checkPropose(b *bench) {
	a := b.allocator(cluster(20))
	a.until("all agents are proposed to the only framework", a.full("framework-1"))
	a.settled()
	other := a.addFramework("framework-2", "ops")
	a.seq--
	a.tell(allocatorconv.UpdateToProto(allocator.FrameworkAdded{Framework: other}))
	for _, agent := range a.holders("framework-1") {
		a.tell(a.takeBack("framework-1", agent, time.Hour))
	}
	a.until("resources that one framework declined are proposed to the other", a.full("framework-2"))
}

func checkRefused(b *bench) {
	k := cluster(5)
	a := b.allocator(k)
	a.refuse = true
	a.until("the plugin has made 5 proposals", func() bool { return a.refusals >= 5 })
	a.refuse = false
	a.until("refused proposals are made again", a.full("framework-1"))
}

func checkReoffer(b *bench) {
	a := b.allocator(cluster(5))
	for range 3 {
		a.until("all agents are proposed", a.full("framework-1"))
		for _, agent := range a.holders("framework-1") {
			a.tell(a.takeBack("framework-1", agent, 0))
		}
	}
	a.until("all agents are proposed", a.full("framework-1"))
	a.settled()
}

func checkSuppression(b *bench) {
	a := b.allocator(cluster(3))
	a.until("all agents are proposed", a.full("framework-1"))
	f := a.frameworks["framework-1"]
	f.Suppressed = []string{"dev"}
	a.tell(allocatorconv.UpdateToProto(allocator.FrameworkChanged{Framework: f}))
	a.settled()
	a.frameworks["framework-1"] = f // from here on, proposals are wrong
	for _, agent := range a.holders("framework-1") {
		a.tell(a.takeBack("framework-1", agent, 0))
	}
	a.settled()
	f.Suppressed = nil
	a.frameworks["framework-1"] = f
	a.tell(allocatorconv.UpdateToProto(allocator.Revived{Framework: "framework-1"}))
	a.until("all agents are proposed to the revived framework", a.full("framework-1"))
}

func checkFilters(b *bench) {
	a := b.allocator(cluster(3))
	a.until("all agents are proposed", a.full("framework-1"))
	a.tell(a.takeBack("framework-1", "agent-000", time.Hour))
	a.tell(a.takeBack("framework-1", "agent-001", time.Second))
	a.until("an agent is proposed again after its filter of 1 s has expired", func() bool { return len(a.holders("framework-1")) == 2 })
	a.settled()
	if got := a.holders("framework-1"); len(got) != 2 || got[0] != "agent-001" {
		b.errorf("an agent was proposed again although its filter lasts an hour")
	}
	a.tell(allocatorconv.UpdateToProto(allocator.Revived{Framework: "framework-1"}))
	a.until("all agents are proposed after Revived, which removes filters", a.full("framework-1"))
}

func checkFollow(b *bench) {
	a := b.allocator(cluster(2))
	a.until("all agents are proposed", a.full("framework-1"))
	a.addAgents(1)
	a.seq--
	a.tell(allocatorconv.UpdateToProto(allocator.AgentAdded{Agent: a.agents["agent-002"]}))
	a.until("the new agent is proposed", a.full("framework-1"))

	inactive := a.agents["agent-000"]
	inactive.Active = false
	a.tell(allocatorconv.UpdateToProto(allocator.AgentChanged{Agent: inactive}))
	a.settled()
	a.agents["agent-000"] = inactive
	a.tell(a.takeBack("framework-1", "agent-000", 0))
	delete(a.agents, "agent-001")
	delete(a.used, "agent-001")
	a.tell(allocatorconv.UpdateToProto(allocator.AgentRemoved{ID: "agent-001"}))
	a.settled()

	inactive.Active = true
	a.agents["agent-000"] = inactive
	a.tell(allocatorconv.UpdateToProto(allocator.AgentChanged{Agent: inactive}))
	a.until("the agent is proposed after it has become active again", a.full("framework-1"))

	a.settled()
	grown := a.agents["agent-002"]
	grown.Total = mustParse("cpus:8;mem:8192;disk:10000;ports:[31000-32000]")
	a.agents["agent-002"] = grown
	a.tell(allocatorconv.UpdateToProto(allocator.AgentChanged{Agent: grown}))
	a.until("an agent's additional resources are proposed", func() bool { return !a.free("agent-002").Contains(mustParse("cpus:1")) })

	used := a.holders("framework-1")
	delete(a.frameworks, "framework-1")
	a.tell(allocatorconv.UpdateToProto(allocator.FrameworkRemoved{ID: "framework-1"}))
	a.settled()
	if len(used) == 0 {
		b.errorf("the framework had nothing when it was removed, so this check proves nothing")
	}
}

// checkFailover lets one of two expected agents come back. The master then stops waiting for the other.
func checkFailover(b *bench) {
	k := cluster(1)
	k.expected = 2
	a := b.allocator(k)
	a.addAgents(1)
	a.seq--
	a.tell(allocatorconv.UpdateToProto(allocator.AgentAdded{Agent: a.agents["agent-001"]}))
	for k.expected > 0 {
		k.expected--
		a.tell(allocatorconv.UpdateToProto(allocator.AgentsExpected{Count: k.expected}))
	}
	a.until("all agents are proposed when no more are expected", a.full("framework-1"))
}

// checkSnapshot sends snapshots while the plugin has unanswered proposals.
func checkSnapshot(b *bench) {
	a := b.allocator(cluster(50))
	// A proposal for an earlier snapshot can be accepted after a later snapshot was made. If the plugin then proposes the same
	// resources again, the proposal is refused, but that's not a problem.
	a.stale = true
	for range 5 {
		a.send(a.snapshot())
	}
	a.until("all agents are proposed", a.full("framework-1"))
	a.settled()
	a.stale = false
	a.send(a.snapshot())
	a.settled()
	for _, agent := range a.holders("framework-1") {
		a.tell(a.takeBack("framework-1", agent, 0))
	}
	a.until("all agents are proposed again", a.full("framework-1"))
}

func checkAllocatorRecover(b *bench) {
	k := cluster(10)
	a := b.allocator(k)
	a.until("some agents are proposed", func() bool { return len(a.holders("framework-1")) > 0 })
	a.until("all agents are proposed", a.full("framework-1"))
	a.plugin.kill()
	k.lastID = 0 // each process starts over
	delete(k.used, "agent-004")
	again := b.allocator(k)
	again.until("free resources are proposed after a restart", again.full("framework-1"))
	again.settled()
}

func checkExplain(b *bench) {
	k := cluster(1)
	f := k.frameworks["framework-1"]
	f.Suppressed = []string{"dev"}
	k.frameworks["framework-1"] = f
	a := b.allocator(k)
	a.settled()
	for _, framework := range []string{"framework-1", "a-framework-that-does-not-exist"} {
		ctx, cancel := b.call()
		response, err := a.client.Explain(ctx, &allocatorv1.ExplainRequest{FrameworkId: framework})
		cancel()
		if status.Code(err) == codes.Unimplemented {
			b.skip("the plugin doesn't implement Explain")
		}
		if err != nil {
			b.errorf("Explain for %s: %v", framework, err)
			continue
		}
		if len(response.GetReasons()) == 0 {
			b.errorf("Explain returns no reason for %s, which is suppressed or unknown", framework)
		}
		for _, r := range response.GetReasons() {
			if r.GetCode() == "" || r.GetText() == "" {
				b.errorf("Explain returns a reason without a code or text for %s: %v", framework, r)
			}
		}
	}
}

// checkStreamEnd closes the stream and opens another one.
func checkStreamEnd(b *bench) {
	p := b.ready(b.dataDir())
	first := b.run(p, cluster(3))
	first.until("all agents are proposed", first.full("framework-1"))
	if err := first.stream.CloseSend(); err != nil {
		b.fatalf("%v", err)
	}
	select {
	case <-drained(first):
	case <-time.After(b.Timeout):
		b.errorf("the plugin didn't close its side of the stream within %v after the host had closed its own", b.Timeout)
	}
	k := cluster(2)
	k.lastID = first.lastID // it's the same process, so IDs must be larger
	second := b.run(p, k)
	second.until("all agents are proposed on the new stream", second.full("framework-1"))
}

// drained returns a channel that is closed when the stream has ended.
func drained(a *allocatorPlugin) <-chan struct{} {
	done := make(chan struct{})
	go func() {
		defer close(done)
		for {
			select {
			case <-a.responses:
			case <-a.ended: //nolint:errcheck // the error doesn't matter here
				return
			case <-a.bench.ctx.Done():
				return
			}
		}
	}()
	return done
}

// checkNonsense sends invalid updates. The plugin may ask for a snapshot or end the stream, but must keep running.
func checkNonsense(b *bench) {
	p := b.ready(b.dataDir())
	a := b.run(p, cluster(1))
	a.until("the agent is proposed", a.full("framework-1"))
	for _, u := range []*allocatorv1.Update{
		{},
		{Update: &allocatorv1.Update_AgentRemoved{AgentRemoved: &allocatorv1.AgentRemoved{AgentId: "nowhere"}}},
		{Update: &allocatorv1.Update_FrameworkRemoved{FrameworkRemoved: &allocatorv1.FrameworkRemoved{FrameworkId: "nobody"}}},
		{Update: &allocatorv1.Update_Recovered{Recovered: &allocatorv1.Recovered{FrameworkId: "nobody", AgentId: "nowhere"}}},
		{Update: &allocatorv1.Update_Revived{Revived: &allocatorv1.Revived{FrameworkId: "nobody"}}},
		allocatorconv.UpdateToProto(allocator.InUse{Framework: "nobody", Agent: "nowhere"}),
		allocatorconv.UpdateToProto(allocator.Returned{Framework: "nobody", Agent: "nowhere", Task: "nothing"}),
		allocatorconv.UpdateToProto(allocator.Waiting{Framework: "nobody"}),
		{Update: &allocatorv1.Update_AgentAdded{}},
	} {
		a.tell(u)
	}
	a.send(&allocatorv1.RunRequest{Message: &allocatorv1.RunRequest_Answers{Answers: &allocatorv1.Answers{Answers: []*allocatorv1.Answer{{Id: 1 << 60}}}}})
	a.send(&allocatorv1.RunRequest{})
	timer := time.NewTimer(time.Second)
	defer timer.Stop()
	for waiting := true; waiting; {
		select {
		case r := <-a.responses:
			a.take(r)
		case err := <-a.ended:
			if !known(err) && !errors.Is(err, io.EOF) {
				b.errorf("invalid updates end the stream with %v, which isn't one of the contract's error codes", err)
			}
			waiting = false
		case <-timer.C:
			waiting = false
		}
	}
	p.stillAlive("invalid updates")
	k := cluster(1)
	k.lastID = a.lastID
	next := b.run(p, k)
	next.until("the agent is proposed on a new stream", next.full("framework-1"))
}
