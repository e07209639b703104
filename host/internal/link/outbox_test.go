package link

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
)

// ledger is the master's end of an outbox. It checks that no principal sends more than it has credit for.
type ledger struct {
	t        *testing.T
	requests []*linkv1.CreditRequest
	balance  map[account]int
	// got has the messages that have arrived, by framework and without repeats.
	got map[string][]string
}

func (l *ledger) receive(m *linkv1.ToMaster) {
	if r := m.GetCreditRequest(); r != nil {
		l.requests = append(l.requests, r)
		return
	}
	if payer, extra := billFor(m); len(payer) > 0 {
		a := sha256.Sum256(payer)
		if l.balance[a] -= proto.Size(m) + extra; l.balance[a] < 0 {
			l.t.Fatalf("%s has sent %d bytes without credit", payer, -l.balance[a])
		}
	}
	if f := frameworkOf(m); !slices.Contains(l.got[f], nameOf(m)) {
		l.got[f] = append(l.got[f], nameOf(m))
	}
}

func (l *ledger) grantOne(o *outbox, random *rand.Rand) {
	i := random.IntN(len(l.requests))
	r := l.requests[i]
	l.requests = slices.Delete(l.requests, i, i+1)
	l.balance[account(r.GetAccount())] += int(r.GetBytes())
	o.granted(&linkv1.Credit{Account: r.GetAccount()})
}

func nameOf(m *linkv1.ToMaster) string {
	return keyOf(m.GetUpdate()).task + m.GetMessage().GetExecutorId()
}

// randomMessage returns an update or an executor's message from a random framework. There are two principals with two frameworks each.
func randomMessage(random *rand.Rand, name string) *linkv1.ToMaster {
	principal, size := fmt.Sprint("principal", random.IntN(2)), 1<<random.IntN(20)
	framework := fmt.Sprint(principal, "-", random.IntN(2))
	if random.IntN(4) == 0 {
		m := messageOf(principal, size)
		m.GetMessage().FrameworkId, m.GetMessage().ExecutorId = framework, name
		return m
	}
	m := updateOf(principal, name, size)
	m.GetUpdate().FrameworkId = framework
	return m
}

// Whatever the order of messages, repeats and credits, each framework's messages arrive in order, and nothing stays behind.
func TestOutboxKeepsOrder(t *testing.T) {
	t.Parallel()
	for seed := range uint64(100) {
		random, l := rand.New(rand.NewPCG(seed, 0)), &ledger{t: t, balance: map[account]int{}, got: map[string][]string{}}
		o, want := newOutbox(l.receive, true), map[string][]string{}
		var sent []*linkv1.ToMaster
		for step := range 50 {
			m := randomMessage(random, fmt.Sprint(step))
			sent, want[frameworkOf(m)] = append(sent, m), append(want[frameworkOf(m)], nameOf(m))
			o.add(m)
			if again := proto.CloneOf(sent[random.IntN(len(sent))]); again.GetUpdate() != nil && random.IntN(2) == 0 {
				again.GetUpdate().Repeat = true
				o.add(again)
			}
			if len(l.requests) > 0 && random.IntN(3) == 0 {
				l.grantOne(o, random)
			}
		}
		for len(l.requests) > 0 {
			l.grantOne(o, random)
		}
		if !maps.EqualFunc(l.got, want, slices.Equal) {
			t.Fatalf("seed %d: got %v, want %v", seed, l.got, want)
		}
		if n := len(o.backlogs) + len(o.last) + len(o.updates); n > 0 {
			t.Fatalf("seed %d: the outbox still has %d entries", seed, n)
		}
	}
}
