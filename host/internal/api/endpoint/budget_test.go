package endpoint

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

const mib = 1 << 20

// fill takes as many MiB as it can.
func fill(add func(principal string, bytes int) bool, principal string) (n int) {
	for add(principal, mib) {
		n++
	}
	return n
}

func TestBudgetIsSharedWithTasks(t *testing.T) {
	t.Parallel()
	b, loans := NewBudget(64*mib), map[string]int{}
	connect := func() { b.Connect(func(principal string, bytes int) { loans[principal] = bytes }) }
	connect()
	b.SetStored("a", 60*mib)
	if buffers, requests := fill(b.AddBuffer, "a"), fill(b.addRequest, "a"); buffers != 9 || requests != 3 {
		t.Errorf("got %d MiB of buffers and %d of requests, want 9 and 3", buffers, requests)
	}
	if want := 4*mib + forCalls; loans["a"] != want {
		t.Errorf("the loan is %d, want %d", loans["a"], want)
	}
	b.SetStored("", 64*mib)
	if other, nameless := fill(b.addRequest, "b"), fill(b.AddBuffer, ""); other != 72 || nameless != 54 || loans[""] != 0 {
		t.Errorf("others got %d and %d MiB, with the loans %v", other, nameless, loans)
	}
	clear(loans)
	if connect(); loans["a"] != 4*mib+forCalls {
		t.Errorf("the next state machine got the loans %v", loans)
	}
	b.AddBuffer("a", -9*mib)
	if b.addRequest("a", -3*mib); loans["a"] != 0 || b.of["a"] != nil {
		t.Errorf("left: a loan of %d, and %+v", loans["a"], b.of["a"])
	}
}

func TestBuffersWaitForRoom(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := NewBudget(0)
		fill(b.AddBuffer, "a")
		time.AfterFunc(time.Second, func() { b.AddBuffer("a", -mib) })
		if first, second := b.AwaitBuffer(t.Context(), "a", mib), b.AwaitBuffer(t.Context(), "a", mib); first != nil || second == nil {
			t.Errorf("got %v and %v, want room for only the first", first, second)
		}
	})
}

func TestBatchesAreCharged(t *testing.T) {
	t.Parallel()
	bs := &Batches{Budget: NewBudget(0)}
	b, _ := bs.join("key", "a")
	_, first := b.Write(make([]byte, 4*mib))
	if _, second := b.Write(make([]byte, 4*mib)); first != nil || second == nil {
		t.Errorf("got %v and %v, want room for only the first", first, second)
	}
	if b.leave(); len(bs.Budget.of) > 0 || bs.used.Load() != 0 {
		t.Error("the response still counts")
	}
}

// Through a tunnel, a body arrives before its handler reads it.
func TestBodiesInTunnelsAreCharged(t *testing.T) {
	t.Parallel()
	q := &quota{limit: 10, budget: NewBudget(0), suffix: " (executors)", open: map[string]int{}}
	r := httptest.NewRequest(http.MethodPost, "/", nil)
	r.ProtoMajor, r.ContentLength = 2, -1
	if _, err := q.enter(r, auth.Principal{Name: "a (executors)"}); err != nil || q.budget.of["a"].requests < TunnelWindow {
		t.Errorf("got %v and %+v", err, q.budget.of["a"])
	}
}

func TestCallsWithManyPartsAreCharged(t *testing.T) {
	t.Parallel()
	c, who := NewCalls(), auth.Principal{Name: "a"}
	c.Budget = NewBudget(64 * mib)
	decode := func(length, parts int) error {
		body := `{"labels":[` + strings.Repeat(`{"key":""},`, parts) + `{"key":"` + strings.Repeat("x", length) + `"}]}`
		done, err := c.Decode(t.Context(), who, JSON, []byte(body), &mesos.Labels{})
		if err == nil {
			done()
		}
		return err
	}
	if err := decode(12*mib, 80_000); err != nil || len(c.Budget.of) > 0 {
		t.Errorf("with room: got %v, and %+v still counts", err, c.Budget.of["a"])
	}
	c.Budget.SetStored("a", 64*mib)
	if many, few := decode(12*mib, 80_000), decode(15*mib, 100); many == nil || few != nil {
		t.Errorf("without room: got %v and %v, want an error only for many parts", many, few)
	}
	if err := decode(0, 200_000); err == nil {
		t.Error("without room, a short body with very many parts was decoded")
	}
}

// Containers take the same memory as tasks and requests.
func TestBudgetIsSharedWithContainers(t *testing.T) {
	t.Parallel()
	b, loans := NewBudget(48*mib), map[string]int{}
	b.Connect(func(principal string, bytes int) { loans[principal] = bytes })
	b.SetStored("a", 20*mib)
	b.addRequest("a", 10*mib)
	if claimed := fill(b.Claim, "a"); claimed != 24 || loans["a"] != 28*mib {
		t.Errorf("containers got %d MiB and the loan is %d, want 24 and 28 MiB", claimed, loans["a"])
	}
	b.Charge("a", 100*mib)
	if requests := fill(b.addRequest, "a"); requests*mib != forCalls || loans["a"] < 124*mib || b.Claim("a", 0) {
		t.Errorf("far over the limit, requests got %d MiB, and the loan is %d", requests, loans["a"])
	}
	b.Charge("a", -124*mib)
	b.addRequest("a", -10*mib-forCalls)
	if b.SetStored("a", 0); loans["a"] != 0 || b.of["a"] != nil {
		t.Errorf("left: a loan of %d, and %+v", loans["a"], b.of["a"])
	}
	if b.Charge("", 2*mib); loans[""] != 2*mib {
		t.Errorf("frameworks without a principal have lent %d bytes", loans[""])
	}
}
