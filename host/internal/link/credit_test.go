package link

import (
	"bytes"
	"context"
	"crypto/sha256"
	"log/slog"
	"net"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// creditor is a master that gives each principal one batch of credit per second.
type creditor struct {
	counter

	server *Server
	mu     sync.Mutex
	got    []*linkv1.ToMaster
}

func newCreditor(t *testing.T) *creditor {
	m, meter := &creditor{server: NewServer(nil, 100, slog.New(slog.DiscardHandler))}, auth.NewMeter(creditBatch, 0)
	m.server.Charge = func(name string, n int) time.Duration { return meter.Charge(auth.Principal{Name: name}, n) }
	m.server.Lead(1, &linkv1.Welcome{}, m)
	t.Cleanup(func() { m.server.Stop(); time.Sleep(time.Minute) })
	return m
}

func (m *creditor) Queue(_ string, msg *linkv1.ToMaster) int {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.got = append(m.got, msg)
	return 0
}

// after waits, and returns what has arrived since the last call.
func (m *creditor) after(d time.Duration) (got []*linkv1.ToMaster) {
	time.Sleep(d)
	synctest.Wait()
	m.mu.Lock()
	defer m.mu.Unlock()
	got, m.got = m.got, nil
	return got
}

// debtor is an agent that only sends.
type debtor struct{ *Client }

func (debtor) Hello() *linkv1.Hello                             { return &linkv1.Hello{} }
func (debtor) Welcomed(string, string, uint64, *linkv1.Welcome) {}
func (debtor) Received(string, *linkv1.ToAgent)                 {}
func (debtor) Gone(string)                                      {}

func (d debtor) send(all ...*linkv1.ToMaster) {
	for _, msg := range all {
		d.Send(d.current().id, msg)
	}
	synctest.Wait()
}

func (m *creditor) connect(t *testing.T, host byte) debtor {
	c := NewClient([]string{"m"}, func(context.Context, string) (net.Conn, error) {
		near, far := net.Pipe()
		go m.server.accept(&greeter{Conn: remote{far, host}})
		return near, nil
	}, debtor{}, slog.New(slog.DiscardHandler))
	go c.Run(t.Context())
	synctest.Wait()
	return debtor{c}
}

// greeter sends the greeting with the next write. Both ends write first, and a pipe has no buffer.
type greeter struct {
	net.Conn

	pending []byte
}

func (g *greeter) Write(b []byte) (n int, err error) {
	if g.pending = append(g.pending, b...); string(b) != greeting {
		_, err = g.Conn.Write(g.pending)
		g.pending = nil
	}
	return len(b), err
}

// messageOf and updateOf name the framework after its principal.
func messageOf(principal string, size int) *linkv1.ToMaster {
	return &linkv1.ToMaster{Body: &linkv1.ToMaster_Message{Message: &linkv1.FrameworkMessage{
		FrameworkId: principal, Principal: []byte(principal), Data: make([]byte, size),
	}}}
}

func updateOf(principal, task string, size int) *linkv1.ToMaster {
	status, _ := proto.Marshal(&mesos.TaskStatus{TaskId: &mesos.TaskID{Value: &task}, State: mesos.TaskState_TASK_RUNNING.Enum(), Data: make([]byte, size)})
	return &linkv1.ToMaster{Body: &linkv1.ToMaster_Update{Update: &linkv1.StatusUpdate{
		FrameworkId: principal, Principal: []byte(principal), Status: status, Uuid: []byte("chosen by the executor"),
	}}}
}

func wantMessages(t *testing.T, got []*linkv1.ToMaster, want ...*linkv1.ToMaster) {
	t.Helper()
	if !slices.EqualFunc(got, want, func(a, b *linkv1.ToMaster) bool { return proto.Equal(a, b) }) {
		t.Errorf("the %d messages that arrived differ from the %d expected ones", len(got), len(want))
	}
}

func TestPrincipalHasOneRateForAllAgents(t *testing.T) {
	t.Parallel()
	const agents = 20
	for _, msg := range []*linkv1.ToMaster{messageOf("loud", 0), messageOf("loud", 300<<10), updateOf("loud", "t", 8<<10)} {
		synctest.Test(t, func(t *testing.T) {
			m, each := newCreditor(t), time.Duration(messageOverhead+proto.Size(msg))*time.Second/creditBatch
			for host := range byte(agents) {
				m.connect(t, host).send(msg)
			}
			for range 2 {
				if n := len(m.after(each*agents/2 - time.Millisecond)); n != agents/2 {
					t.Errorf("%d messages of %d bytes arrived in the time for %d", n, proto.Size(msg), agents/2)
				}
			}
		})
	}
}

func TestOnlyItsFrameworkWaitsBehindAHeldMessage(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m := newCreditor(t)
		a, sibling, repeat := m.connect(t, 1), updateOf("loud", "t", 100), updateOf("loud", "a", 2<<20)
		sibling.GetUpdate().FrameworkId = "sibling"
		exit := &linkv1.ToMaster{Body: &linkv1.ToMaster_ExecutorExited{ExecutorExited: &linkv1.ExecutorExited{FrameworkId: "loud"}}}
		behind := []*linkv1.ToMaster{updateOf("loud", "b", 0), messageOf("loud", 1), updateOf("loud", "c", 1<<20), exit}
		ahead := []*linkv1.ToMaster{sibling, messageOf("", 1<<20), updateOf("other", "t", 0), messageOf("other", 100<<10)}
		a.send(updateOf("loud", "a", 1<<20))
		a.send(behind...)
		a.send(repeat, repeat)
		a.send(ahead...)
		wantMessages(t, m.after(6*time.Second), ahead...) // the repeat has grown, so the first credit isn't enough
		wantMessages(t, m.after(time.Minute), slices.Insert(behind, 0, repeat)...)
		if o := a.current().outbox; len(o.backlogs)+len(o.last)+len(o.updates) > 0 {
			t.Error("the outbox isn't empty")
		}
	})
}

func TestRemovedFrameworkLeavesTheBacklog(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m := newCreditor(t)
		a, sibling, small := m.connect(t, 1), updateOf("loud", "t", 1<<20), updateOf("loud", "b", 0)
		sibling.GetUpdate().FrameworkId = "sibling"
		a.send(sibling, updateOf("loud", "a", 1<<20), small, messageOf("loud", 1))
		m.server.Send(a.current().id, &linkv1.ToAgent{Body: &linkv1.ToAgent_ShutdownFramework{ShutdownFramework: &linkv1.ShutdownFramework{FrameworkId: "loud"}}})
		wantMessages(t, m.after(0), small)
		end := updateOf("loud", "a", 0)
		end.GetUpdate().Repeat, end.GetUpdate().FrameworkRemoved = true, true
		a.send(updateOf("loud", "late", 1<<20), end)
		wantMessages(t, m.after(0), end)
		wantMessages(t, m.after(time.Minute), sibling)
		if o := a.current().outbox; len(o.backlogs)+len(o.last)+len(o.updates) > 0 {
			t.Error("the outbox isn't empty")
		}
	})
}

func TestAwaitRoom(t *testing.T) {
	t.Parallel()
	for leaves, want := range map[time.Duration]time.Duration{time.Second: time.Second, time.Hour: fullBacklog / creditBatch * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			m := newCreditor(t)
			a, began := m.connect(t, 1), time.Now()
			defer time.AfterFunc(leaves, m.server.Follow).Stop()
			a.send(messageOf("loud", fullBacklog))
			if err := a.AwaitRoom(t.Context(), "other"); err != nil || time.Since(began) > 0 {
				t.Errorf("another principal got %v after %v", err, time.Since(began))
			}
			for range 2 {
				if err := a.AwaitRoom(t.Context(), "loud"); err != nil || time.Since(began) != want {
					t.Errorf("with a master that leaves after %v: got %v after %v, want %v", leaves, err, time.Since(began), want)
				}
			}
		})
	}
}

func TestLeavingAgentNeedsNoCredit(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m, update := newCreditor(t), updateOf("loud", "t", 1<<20)
		unregister := &linkv1.ToMaster{Body: &linkv1.ToMaster_Unregister{Unregister: &linkv1.Unregister{}}}
		m.connect(t, 1).send(update, unregister)
		wantMessages(t, m.after(0), update, unregister)
		a := m.connect(t, 2)
		a.send(update)
		a.Finish(t.Context())
		wantMessages(t, m.after(0), update)
	})
}

func TestOlderMasterIsNotAskedForCredit(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m, msg := newCreditor(t), messageOf("loud", 1<<20)
		m.server.Charge = nil
		m.connect(t, 1).send(msg)
		wantMessages(t, m.after(0), msg)
	})
}

func TestFullBacklogLosesNoUpdates(t *testing.T) {
	t.Parallel()
	const size, rounds = 1 << 20, 200
	var messages, updates int
	o := newOutbox(func(m *linkv1.ToMaster) {
		if m.GetMessage() != nil {
			messages++
		} else if u := m.GetUpdate(); u != nil && int(u.GetUuid()[0]) == updates {
			updates++
		}
	}, true)
	msg, status := messageOf("loud", size), make([]byte, size)
	for i := range byte(rounds) {
		u := updateOf("loud", "t", 0)
		u.GetUpdate().Uuid, u.GetUpdate().Status = []byte{i}, status
		o.add(msg)
		o.add(u)
	}
	if (rounds-updates)*size > maxBacklog {
		t.Errorf("%d updates are held", rounds-updates)
	}
	if o.flush(); updates != rounds || messages*size > lossyBacklog {
		t.Errorf("got %d updates in order, and %d messages", updates, messages)
	}
}

func TestCompromisedAgentCannotUseUpCredit(t *testing.T) {
	t.Parallel()
	for asked, limit := range map[int64]time.Duration{creditBatch: 6 * time.Second, 1 << 60: (linkv1.MaxMessage/creditBatch + 3) * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			m, victim := newCreditor(t), sha256.Sum256([]byte("victim"))
			frame, _ := appendMessage(nil, &linkv1.ToMaster{Body: &linkv1.ToMaster_CreditRequest{
				CreditRequest: &linkv1.CreditRequest{Account: victim[:], Bytes: asked},
			}})
			for range 10 {
				sendFrom(m.server, 1, bytes.Repeat(frame, 100))
			}
			small, large := messageOf("victim", 0), messageOf("victim", creditBatch)
			m.connect(t, 2).send(small, large)
			wantMessages(t, m.after(2*time.Second), small)
			wantMessages(t, m.after(limit-2*time.Second), large)
		})
	}
}
