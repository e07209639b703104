package master

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/lending"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
	"github.com/mezzo-cluster/mezzo/sdk/resource/wire"
)

// lendingMirror records what an allocator would learn about loans and borrowed offers.
type lendingMirror struct {
	// known holds the loans, keyed by agent, framework and loan name. Borrowed offers are stored under an empty name.
	known map[[3]string]resource.Resources
}

func (m *lendingMirror) apply(u allocator.Update) {
	if m.known == nil {
		m.known = map[[3]string]resource.Resources{}
	}
	switch u := u.(type) {
	case allocator.Borrowed:
		m.known[[3]string{u.Agent, u.Framework, u.Task}] = u.Resources
	case allocator.Returned:
		delete(m.known, [3]string{u.Agent, u.Framework, u.Task})
	case allocator.BorrowedOffer:
		key := [3]string{u.Agent, u.Framework}
		m.known[key] = sumOf(m.known[key], u.Resources)
	case allocator.OfferSettled:
		key := [3]string{u.Agent, u.Framework}
		if m.known[key] = subtract(m.known[key], u.Resources); m.known[key].IsEmpty() {
			delete(m.known, key)
		}
	case allocator.AgentRemoved:
		maps.DeleteFunc(m.known, func(key [3]string, _ resource.Resources) bool { return key[0] == u.ID })
	}
}

func (m *lendingMirror) accepted(p allocator.Allocation) {
	if p.Borrowed {
		m.apply(allocator.BorrowedOffer{Framework: p.Framework, Agent: p.Agent, Resources: p.Resources.Allocate(p.Role)})
	}
}

func (m *lendingMirror) check(t failer, snapshot *lendingMirror) {
	t.Helper()
	if !maps.EqualFunc(m.known, snapshot.known, resource.Resources.Equal) {
		t.Fatalf("the updates add up to the loans and borrowed offers %v, a snapshot has %v", m.known, snapshot.known)
	}
}

// borrower is a rig with one agent and one framework.
type borrower struct {
	*rig
	conn      ConnID
	agent, id string
	stream    StreamID
	info      *mesos.FrameworkInfo
	updates   int
}

func newBorrower(t failer, labels ...string) *borrower {
	b := &borrower{rig: newRig(t, withSecret, func(c *Config) { c.PingInterval = maxRefusal })}
	b.conn, b.agent = b.rig.agent("h1")
	info := framework("x", partitionAware)
	info.Labels = labelsOf(labels...)
	b.stream, b.id = b.subscribe(info)
	b.info = b.m.State().Framework(b.id).Info()
	return b
}

func labelsOf(pairs ...string) *mesos.Labels {
	labels := &mesos.Labels{}
	for pair := range slices.Chunk(pairs, 2) {
		labels.Labels = append(labels.Labels, &mesos.Label{Key: &pair[0], Value: &pair[1]})
	}
	return labels
}

func parsed(text string) resource.Resources {
	r, err := resource.Parse(text, "*")
	if err != nil {
		panic(err)
	}
	return r
}

// borrowed makes a borrowed offer and returns its ID.
func (b *borrower) borrowed(text string) string {
	b.t.Helper()
	b.offerSeq++
	p := allocator.Allocation{ID: uint64(b.offerSeq), Framework: b.id, Role: "*", Agent: b.agent, Resources: parsed(text), Borrowed: true}
	b.mirror.proposed[p.ID] = p
	b.step(Allocations{Generation: 1, Batch: []allocator.Allocation{p}})
	for _, e := range b.did {
		if a, ok := e.(AllocatorAnswer); ok {
			return a.Answers[0].OfferID
		}
	}
	return ""
}

func (b *borrower) ordinary(text string) string { return b.mustOffer(b.id, "*", b.agent, text) }

func (b *borrower) task(id string, labels ...string) *mesos.TaskInfo {
	info := command(id, b.agent, "cpus:1")
	info.Labels = labelsOf(labels...)
	return info
}

func (b *borrower) launch(offer string, tasks ...*mesos.TaskInfo) {
	b.t.Helper()
	b.call(b.id, b.stream, accepting([]string{offer}, tasks...))
}

// groupRoom is enough for two tasks and their executor.
const groupRoom = "cpus:2.1;mem:32;disk:1"

func (b *borrower) launchGroup(offer, executor string, tasks ...*mesos.TaskInfo) {
	b.t.Helper()
	b.call(b.id, b.stream, acceptingOps([]string{offer}, grouping(executor, tasks...)))
}

// wantMarked checks which tasks are labeled as borrowing.
func (b *borrower) wantMarked(want ...string) {
	b.t.Helper()
	var got []string
	for t := range b.m.State().Tasks(b.id) {
		if value, _ := labelValue(t.Info().GetLabels(), lending.BorrowedLabel); value == "true" {
			got = append(got, t.ID)
		}
	}
	if !slices.Equal(got, want) {
		b.t.Fatalf("the marked tasks are %v, want %v; statuses: %v", got, want, b.statuses(b.stream))
	}
}

func (b *borrower) wantRefused(task, why string) {
	b.t.Helper()
	s := b.lastStatus(b.stream)
	if s.GetTaskId().GetValue() != task || s.GetState() != mesos.TaskState_TASK_ERROR || !strings.Contains(s.GetMessage(), why) {
		b.t.Fatalf("got %v, want an error about %s with %q", s, task, why)
	}
}

func TestOnlyTasksBeyondOrdinaryOffersBorrow(t *testing.T) {
	t.Parallel()
	b := newBorrower(t)
	offers := []string{b.borrowed("cpus:3"), b.ordinary("cpus:2;mem:64")}
	if s := b.m.State(); !lending.IsBorrowed(s.OfferMessage(offers[0])) || lending.IsBorrowed(s.OfferMessage(offers[1])) {
		t.Fatal("the attribute is on the wrong offers")
	}
	large := command("b", b.agent, "cpus:2;mem:64")
	b.call(b.id, b.stream, accepting(offers, b.task("a"), large, b.task("c"), b.task("d")))
	b.wantMarked("b", "d") // task b uses only borrowed CPUs, which leaves the ordinary CPU for task c
	if got := b.mirror.lending.known; len(got) != 2 || got[[3]string{b.agent, b.id, "b"}].Amount("cpus") != 2000 {
		t.Fatalf("the allocator knows of %v", got)
	}
}

func TestWhoMayBorrow(t *testing.T) {
	t.Parallel()
	b := newBorrower(t, lending.FrameworkLabel, "true")
	b.launch(b.borrowed("cpus:2"), b.task("batch", lending.PreemptibleLabel, "true"), b.task("service"))
	b.wantRefused("service", lending.PreemptibleLabel)
	b.launchGroup(b.borrowed(groupRoom), "e", b.task("main", lending.PreemptibleLabel, "true"), b.task("sidecar"))
	b.wantRefused("sidecar", lending.PreemptibleLabel)
	b.launch(b.ordinary("cpus:2"), b.task("lucky", lending.PreemptibleLabel, "true"), b.task("forged", lending.BorrowedLabel, "true"))
	b.wantRefused("forged", "Only the master")
	b.wantMarked("batch")
	if got := b.mirror.frameworks[b.id].Borrowing; got != allocator.BorrowingWanted {
		t.Errorf("the allocator was told %v", got)
	}
	if newBorrower(t, lending.FrameworkLabel, "false").borrowed("cpus:1") != "" {
		t.Error("a framework got a borrowed offer that it doesn't want")
	}
}

func TestExecutorsDoNotMixTasks(t *testing.T) {
	t.Parallel()
	b := newBorrower(t)
	b.launchGroup(b.ordinary(groupRoom), "ordinary", b.task("a"))
	b.launchGroup(b.borrowed(groupRoom), "ordinary", b.task("b"))
	b.wantRefused("b", "doesn't borrow")
	b.launchGroup(b.borrowed(groupRoom), "borrowing", b.task("c"))
	b.launchGroup(b.ordinary(groupRoom), "borrowing", b.task("d"))
	b.wantMarked("c", "d")
}

func TestBorrowedResourcesCannotBeReserved(t *testing.T) {
	t.Parallel()
	b := newBorrower(t)
	b.info.Role = new("team") //nolint:staticcheck // a framework without MULTI_ROLE must use this deprecated field
	b.info.Id = nil
	b.stream, b.id = b.subscribe(b.info)
	p := allocator.Allocation{ID: 100, Framework: b.id, Role: "team", Agent: b.agent, Resources: parsed("cpus:1"), Borrowed: true}
	b.mirror.proposed[p.ID] = p
	b.step(Allocations{Generation: 1, Batch: []allocator.Allocation{p}})
	offers := []string{b.m.offers.first("").ID, b.mustOffer(b.id, "team", b.agent, "cpus:1")}
	reserve := func() *mesos.Offer_Operation {
		r := wire.ToMesos(parsed("cpus:1"), wire.Format{})
		r[0].Role, r[0].Reservation = new("team"), &mesos.Resource_ReservationInfo{} //nolint:staticcheck // tests the old reservation format
		return &mesos.Offer_Operation{Type: mesos.Offer_Operation_RESERVE.Enum(), Reserve: &mesos.Offer_Operation_Reserve{Resources: r}}
	}
	b.call(b.id, b.stream, acceptingOps(offers, reserve(), reserve()))
	if got := b.m.State().Agent(b.agent).Total.Reserved(); got.Amount("cpus") != 1000 {
		t.Fatalf("%s are reserved, want only the ordinary CPU", got)
	}
}

// After each step, the test rig checks that the incremental updates sent to the allocator give the same state as a full snapshot.
func TestBorrowingInSeveralSteps(t *testing.T) {
	t.Parallel()
	for _, interrupted := range []bool{false, true} {
		b := newBorrower(t)
		offer := b.borrowed("cpus:8;mem:8192")
		b.paced = true
		b.launch(offer, manyTasks(b.agent)[:300]...)
		if interrupted {
			b.step(AgentGone{Conn: b.conn})
		}
		for b.more() {
		}
		if n := b.m.tasks.len(); len(b.mirror.lending.known) != n || n == 0 || (n < 300) != interrupted {
			t.Fatalf("interrupted %t: %d tasks, but %d loans and borrowed offers", interrupted, n, len(b.mirror.lending.known))
		}
	}
}
