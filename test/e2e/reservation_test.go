//go:build linux

package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// reservedForRole returns cpus and mem with a dynamic reservation.
func reservedForRole(role string, cpus, mem float64) []*mesos.Resource {
	all := []*mesos.Resource{cluster.Scalar("cpus", cpus), cluster.Scalar("mem", mem)}
	for _, r := range all {
		r.Role = nil //nolint:staticcheck // can't be set together with the newer field
		r.Reservations = []*mesos.Resource_ReservationInfo{{Type: mesos.Resource_ReservationInfo_DYNAMIC.Enum(), Role: &role}}
	}
	return all
}

// operationEnd waits for the n-th status of an operation.
func operationEnd(f *cluster.Framework, id string, n int) *mesos.OperationStatus {
	f.T.Helper()
	var seen []*scheduler.Event
	e := f.AwaitEvent(fmt.Sprintf("status %d of operation %s", n, id), func(e *scheduler.Event) bool {
		if e.GetUpdateOperationStatus().GetStatus().GetOperationId().GetValue() == id && !slices.Contains(seen, e) {
			seen = append(seen, e)
		}
		return len(seen) == n
	})
	return e.GetUpdateOperationStatus().GetStatus()
}

func hasReserved(role string) func(*mesos.Offer) bool {
	return func(o *mesos.Offer) bool {
		for _, r := range o.GetResources() {
			if len(r.GetReservations()) > 0 && r.GetReservations()[0].GetRole() == role {
				return true
			}
		}
		return false
	}
}

// A framework reserves resources and uses them in the same call. The reservation outlives the agent, which is killed before
// the framework has acknowledged it, and the master.
func TestReserveAndKillEverything(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{})
	f := cluster.Subscribe(t, c, multiRole("eng"), cluster.Capable(mesos.FrameworkInfo_Capability_RESERVATION_REFINEMENT))
	o := f.Offer(nil)
	task := cluster.Shell("first", "exit 0", cluster.Resources(reservedForRole("eng", 1, 64)...))
	task.AgentId = o.GetAgentId()
	f.MustSend(&scheduler.Call{Type: scheduler.Call_ACCEPT.Enum(), Accept: &scheduler.Call_Accept{
		OfferIds: []*mesos.OfferID{o.GetId()}, Filters: &mesos.Filters{RefuseSeconds: proto.Float64(0)},
		Operations: []*mesos.Offer_Operation{
			{Type: mesos.Offer_Operation_RESERVE.Enum(), Id: &mesos.OperationID{Value: proto.String("op")}, Reserve: &mesos.Offer_Operation_Reserve{Resources: reservedForRole("eng", 1, 64)}},
			{Type: mesos.Offer_Operation_LAUNCH.Enum(), Launch: &mesos.Offer_Operation_Launch{TaskInfos: []*mesos.TaskInfo{task}}},
		},
	}})
	first := operationEnd(f, "op", 1)
	if first.GetState() != mesos.OperationState_OPERATION_FINISHED || len(first.GetUuid().GetValue()) != 16 {
		t.Fatalf("the operation has ended with %v", first)
	}
	f.End("first", "STARTING RUNNING FINISHED")
	c.Agents[0].Kill()
	c.Restart(c.Agents[0])
	again := operationEnd(f, "op", 2)
	if string(again.GetUuid().GetValue()) != string(first.GetUuid().GetValue()) {
		t.Errorf("after a restart, the agent reports %v, before %v", again, first)
	}
	f.MustSend(&scheduler.Call{Type: scheduler.Call_ACKNOWLEDGE_OPERATION_STATUS.Enum(), AcknowledgeOperationStatus: &scheduler.Call_AcknowledgeOperationStatus{
		AgentId: again.GetAgentId(), OperationId: again.GetOperationId(), Uuid: again.GetUuid().GetValue(),
	}})
	c.Master.Kill()
	f.AwaitClosed()
	c.Agents[0].Kill()
	c.Master.Start()
	c.Restart(c.Agents[0])
	f.Resubscribe()
	f.Offer(hasReserved("eng"))
	for _, e := range f.Events() {
		if e.GetUpdateOperationStatus() != nil && e.GetUpdateOperationStatus().GetStatus().GetUuid() == nil {
			t.Errorf("the framework was told %v", e)
		}
	}
	var doc struct {
		Slaves []struct{ Hostname string }
	}
	if err := c.Get("/slaves", &doc); err != nil || len(doc.Slaves) != 1 {
		t.Fatalf("agents: %v, %v", doc, err)
	}
	host := doc.Slaves[0].Hostname
	f.MustSend(&scheduler.Call{Type: scheduler.Call_TEARDOWN.Enum()})
	var labels []string // one reservation with these fits into a call, but two don't
	for i := range 600 {
		labels = append(labels, fmt.Sprint(i, "="))
	}
	for _, one := range []struct {
		args   []string
		status int
		want   string
	}{
		{[]string{"unreserve", host, "--role", "eng"}, 0, host + ": cpus:1, mem:64 no longer reserved for eng"},
		{[]string{"unreserve", host, "--role", "eng"}, 1, host + " has nothing that is reserved for role eng"},
		{[]string{"reserve", host, "cpus:1", "--role", "big", "--label", strings.Join(labels, ",")}, 0, "reserved for big"},
		{[]string{"reserve", host, "mem:64", "--role", "big", "--label", strings.Join(labels, ",")}, 0, "reserved for big"},
		{[]string{"unreserve", host, "--role", "big"}, 0, "cpus:1 no longer reserved for big\n" + host + ": mem:64 no longer reserved for big"},
		{[]string{"reserve", host, "cpus:1.5", "--role", "ops", "--label", "for=tests"}, 0, host + ": cpus:1.5 reserved for ops"},
		{[]string{"reserve", host, "cpus:100", "--role", "ops"}, 1, "does not contain cpus:100"},
		{[]string{"unreserve", host, "cpus:2", "--role", "ops"}, 1, "less than that reserved for role ops: cpus:1.5"},
		{[]string{"unreserve", host, "cpus:0.5", "--role", "ops"}, 0, host + ": cpus:0.5 no longer reserved for ops"},
		{[]string{"reserve", host, "cpu:1", "--role", "ops"}, 1, host + " has no resource cpu; it has cpus, disk, mem, ports"},
		{[]string{"run", "--cpus", "4", "--", "true"}, 125, "no agent has 4 CPUs for role *; the largest, " + host + ", has 3"},
		{[]string{"run", "--cpus", "4", "--role", "ops", "--", "echo used all"}, 0, "used all"},
	} {
		if r := c.Mezzo(one.args...); r.Status != one.status || !strings.Contains(r.Stdout+r.Stderr, one.want) {
			t.Errorf("%.40v: want %d %q: %s", one.args, one.status, one.want, r)
		}
	}
}

// The master acknowledges the operations of a removed framework. About those of an absent agent, it says what it knows of the agent.
func TestOperationsWithoutOwner(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{NoAuthorizer: true, NoIsolator: true})
	a, agent, removed := c.Agents[0], agentIDs(c)[0], storing(t, c)
	op := removed.Begin(removed.OfferWith(), cluster.Reserve(cluster.Disk(1, dbRole)))[0]
	operationEnd(removed, op, 1)
	kept := func() string { return fmt.Sprint(strings.Contains(askAgent(t, c, "GET_OPERATIONS", "", 200), op)) }
	awaitText(t, kept, "true")
	removed.Teardown()
	awaitText(t, kept, "false")

	a.Kill()
	c.Master.Kill()
	c.Master.Start()
	f := cluster.NewFramework(t, c)
	t.Cleanup(f.Disconnect)
	f.Resubscribe()
	answers := func(want mesos.OperationState) {
		t.Helper()
		asked := &scheduler.Call_ReconcileOperations_Operation{OperationId: &mesos.OperationID{Value: new("op")}, AgentId: &mesos.AgentID{Value: &agent}}
		cluster.Eventually(t, "the answer is "+want.String(), func() error {
			f.MustSend(&scheduler.Call{Type: scheduler.Call_RECONCILE_OPERATIONS.Enum(), ReconcileOperations: &scheduler.Call_ReconcileOperations{
				Operations: []*scheduler.Call_ReconcileOperations_Operation{asked},
			}})
			if !slices.ContainsFunc(f.Events(), func(e *scheduler.Event) bool { return e.GetUpdateOperationStatus().GetStatus().GetState() == want }) {
				return errNotYet("another answer")
			}
			return nil
		})
	}
	answers(mesos.OperationState_OPERATION_RECOVERING)

	c.Master.Kill()
	c.Site.Master = `agent_reregister_timeout = "100ms"`
	cluster.Write(t, c.Dir, "master.hcl", c.MasterConfig())
	c.Master.Start()
	f.Resubscribe()
	answers(mesos.OperationState_OPERATION_UNREACHABLE)
	mustSay(t, c.Mezzo("agent", "gone", agent), 0)
	answers(mesos.OperationState_OPERATION_GONE_BY_OPERATOR)
	a.Start() // it's told to shut down, and cleans up
	a.Wait()
	c.Agents = nil
}
