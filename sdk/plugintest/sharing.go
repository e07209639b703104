package plugintest

import (
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/proto/convert/allocatorconv"
	allocatorv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/allocator/v1"
)

// checkNotices validates a Notices message. No task in these checks uses borrowed resources, so no notice may name a task to reclaim.
func (a *allocatorPlugin) checkNotices(m *allocatorv1.Notices) {
	notices, err := allocatorconv.NoticesFromProto(m)
	if err != nil {
		a.bench.fatalf("%v", err)
	}
	for _, n := range notices {
		if len(n.Tasks) > 0 {
			a.bench.fatalf("a notice names the task %q, which isn't borrowing", n.Tasks[0])
		}
	}
}

// waitingFor returns a Waiting update in which framework-2 asks for one task's resources.
func waitingFor(agent, amounts string) *allocatorv1.Update {
	piece := allocator.Piece{Agent: agent, Amounts: mustParse(amounts).Scalars(), Count: 1}
	return allocatorconv.UpdateToProto(allocator.Waiting{
		Framework: "framework-2", Requests: []allocator.Request{{Role: "ops", Pieces: []allocator.Piece{piece}, Since: time.Now()}},
	})
}

// busyCluster starts an allocator plugin with a cluster in which framework-1 uses all resources and framework-2 has none.
func busyCluster(b *bench) *allocatorPlugin {
	k := cluster(4)
	k.addFramework("framework-2", "ops")
	var inUse []*allocatorv1.Update
	for _, agent := range sorted(k.agents) {
		k.use("framework-1", agent.ID, agent.Total)
		inUse = append(inUse, allocatorconv.UpdateToProto(allocator.InUse{Framework: "framework-1", Agent: agent.ID, Resources: agent.Total.Allocate("dev")}))
	}
	a := b.allocator(k)
	a.tell(inUse...)
	return a
}

// endTasks frees some or all of what framework-1 uses on an agent.
func (a *allocatorPlugin) endTasks(agent, amounts string) {
	ended := mustParse(amounts)
	left := a.used[agent]["framework-1"].Minus(ended)
	a.used[agent]["framework-1"] = left
	a.tell(
		allocatorconv.UpdateToProto(allocator.Recovered{Framework: "framework-1", Agent: agent, Resources: ended.Allocate("dev")}),
		allocatorconv.UpdateToProto(allocator.InUse{Framework: "framework-1", Agent: agent, Resources: left.Allocate("dev")}),
	)
}

func checkRequests(b *bench) {
	a := busyCluster(b)
	proposed := func(agent string) func() bool { return func() bool { return a.free(agent).Amount("cpus") == 0 } }
	a.tell(waitingFor("agent-000", "cpus:4;mem:1024"))
	a.endTasks("agent-000", "cpus:1;mem:1024")
	a.settled()
	a.tell(allocatorconv.UpdateToProto(allocator.Waiting{Framework: "framework-2"}))
	a.until("free resources are proposed after a request was withdrawn", proposed("agent-000"))

	a.tell(waitingFor("", "cpus:1000;unheard-of:1"))
	a.endTasks("agent-001", "cpus:1;mem:1024")
	a.until("free resources are proposed in spite of a request that can never fit", proposed("agent-001"))
}

func checkReports(b *bench) {
	a := busyCluster(b)
	a.tell(waitingFor("", "cpus:4"))
	a.settled()
	ctx, cancel := b.call()
	defer cancel()
	reports := allocatorv1.NewReportServiceClient(a.conn)
	shares, sharesErr := reports.Shares(ctx, &allocatorv1.SharesRequest{})
	now := time.Now()
	usage, usageErr := reports.Usage(ctx, allocatorconv.UsageRequestToProto(allocator.UsageRequest{Since: now.Add(-time.Hour), Until: now}))
	for method, err := range map[string]error{"Shares": sharesErr, "Usage": usageErr} {
		if err != nil && status.Code(err) != codes.Unimplemented {
			b.errorf("%s: %v", method, err)
		}
	}
	b.checkShares(allocatorconv.SharesFromProto(shares))
	for _, r := range allocatorconv.UsageFromProto(usage).Records {
		if r.Role == "" || r.End.Before(r.Start) {
			b.errorf("Usage returns a record that has no role, or that ends before it starts: %+v", r)
		}
	}
}

func (b *bench) checkShares(shares []allocator.Share) {
	listed := map[string]bool{}
	for _, s := range shares {
		if listed[s.Role] {
			b.errorf("Shares lists the role %q twice", s.Role)
		}
		listed[s.Role] = true
		for _, w := range s.Waiters {
			if w.Framework != "framework-2" || w.Code == "" || w.Text == "" {
				b.errorf("Shares returns a waiter without a code or text, or a framework that isn't waiting: %+v", w)
			}
		}
	}
}
