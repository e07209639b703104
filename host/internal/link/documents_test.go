package link_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/link"
	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/sdk/document"
)

// library is a fake leader that serves shared documents. It registers each agent under the ID in its Hello, except "stranger".
type library struct {
	*replica.Replica

	server  *link.Server
	address string
	conns   sync.Map // connection IDs, keyed by agent ID
	writing sync.Mutex
	version uint64
}

func newLibrary(t *testing.T, publish bool) *library {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	l := &library{server: link.NewServer(nil, 100, slog.New(slog.DiscardHandler)), address: listener.Addr().String()}
	l.Replica, _ = replica.Open("")
	l.WriteTo(registry{l})
	if publish {
		l.server.Publish(l.Replica)
	}
	l.server.Lead(1, &linkv1.Welcome{}, l)
	go l.server.Serve(listener)
	t.Cleanup(l.server.Stop)
	return l
}

func (l *library) Connected(conn, _, _ string, h *linkv1.Hello) {
	l.conns.Store(h.AgentId, conn)
	if h.AgentId != "stranger" {
		l.server.Send(conn, &linkv1.ToAgent{Body: &linkv1.ToAgent_Registered{Registered: &linkv1.Registered{AgentId: h.AgentId}}})
	}
}
func (*library) Queue(string, *linkv1.ToMaster) int { return 0 }
func (*library) Settle()                            {}
func (*library) Gone(string)                        {}

func (l *library) conn(agent string) string {
	conn, _ := l.conns.Load(agent)
	id, _ := conn.(string)
	return id
}

func (l *library) ping(agent string) {
	l.server.Send(l.conn(agent), &linkv1.ToAgent{Body: &linkv1.ToAgent_Ping{Ping: &linkv1.Ping{}}})
}

// registry is a fake registry that writes a library's documents with compare-and-swap.
type registry struct{ *library }

func (r registry) Write(_ context.Context, changes ...document.Change) (uint64, error) {
	r.writing.Lock()
	defer r.writing.Unlock()
	r.version++
	var u document.Update
	for _, c := range changes {
		switch {
		case r.Get(c.Key).Version != c.Replaces:
			return 0, document.ErrConflict
		case c.Delete:
			u.Removed = append(u.Removed, c.Key)
		default:
			u.Put = append(u.Put, document.Document{Key: c.Key, Version: r.version, Audience: c.Audience, Data: c.Data})
		}
	}
	return r.version, r.Apply(u)
}

func key(path string) document.Key {
	owner, name, _ := strings.Cut(path, "/")
	return document.Key{Owner: owner, Name: name}
}

func put(r *replica.Replica, path string, version uint64, audience document.Audience, data string) {
	r.Apply(document.Update{Put: []document.Document{{Key: key(path), Version: version, Audience: audience, Data: []byte(data)}}})
}

// borrower is an agent with a copy of the documents.
type borrower struct {
	*replica.Replica

	id         string
	epoch      uint64
	client     *link.Client
	subscriber *link.Subscriber
	messages   chan *linkv1.ToAgent
	// received counts the bytes from the master. While the stalled mutex is locked, the agent reads nothing.
	received atomic.Int64
	stalled  sync.RWMutex
}

func newBorrower(id string) *borrower {
	b := &borrower{id: id, messages: make(chan *linkv1.ToAgent, 100)}
	b.Replica, _ = replica.Open("")
	return b
}

func (b *borrower) Hello() *linkv1.Hello                             { return &linkv1.Hello{AgentId: b.id, Epoch: b.epoch} }
func (b *borrower) Welcomed(string, string, uint64, *linkv1.Welcome) {}
func (b *borrower) Received(_ string, msg *linkv1.ToAgent)           { b.messages <- msg }
func (b *borrower) Gone(string)                                      {}

type meteredConn struct {
	net.Conn
	of *borrower
}

func (c meteredConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.of.stalled.RLock()
	defer c.of.stalled.RUnlock()
	c.of.received.Add(int64(n))
	return n, err
}

// connect runs the agent, which subscribes to the given owners' documents. With no owners, it never subscribes.
func (b *borrower) connect(t *testing.T, l *library, owners ...string) *borrower {
	t.Helper()
	b.client = link.NewClient([]string{l.address}, func(ctx context.Context, master string) (net.Conn, error) {
		conn, err := dial(ctx, master)
		return meteredConn{conn, b}, err
	}, b, slog.New(slog.DiscardHandler))
	if len(owners) > 0 {
		b.subscriber = b.client.Subscribe(b.Replica)
		b.subscriber.Read(owners)
	}
	var running sync.WaitGroup
	running.Go(func() { b.client.Run(t.Context()) })
	t.Cleanup(running.Wait)
	if b.id != "stranger" {
		b.next(t)
	}
	return b
}

func (b *borrower) next(t *testing.T) *linkv1.ToAgent {
	t.Helper()
	select {
	case msg := <-b.messages:
		return msg
	case <-time.After(20 * time.Second):
		t.Fatal("no message within 20 s")
		return nil
	}
}

func eventually(t *testing.T, want string, got func() string) {
	t.Helper()
	for deadline := time.Now().Add(20 * time.Second); got() != want; time.Sleep(2 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("got %q, want %q", got(), want)
		}
	}
}

// holds waits until a copy has exactly these documents, each written as KEY@VERSION=START-OF-DATA.
func holds(t *testing.T, r *replica.Replica, want ...string) {
	t.Helper()
	eventually(t, strings.Join(want, " "), func() string {
		var all []string
		for _, d := range r.All() {
			all = append(all, fmt.Sprintf("%s@%d=%.5s", d.Key, d.Version, d.Data))
		}
		return strings.Join(all, " ")
	})
}

func TestAgentGetsOnlyItsDocuments(t *testing.T) {
	t.Parallel()
	l := newLibrary(t, true)
	put(l.Replica, "opa/policies", 1, document.Cluster, "allow")
	put(l.Replica, "opa/history/1", 1, document.Masters, "past")
	put(l.Replica, "opa/key", 1, document.Private, "key")
	put(l.Replica, "net/leases", 2, document.Cluster, "")
	put(l.Replica, "mezzo/teams", 3, document.Cluster, "web")
	put(l.Replica, "mezzo/logins", 4, document.Masters, "alice")
	b := newBorrower("a1").connect(t, l, "opa", "mezzo/teams", "mezzo/logins")
	holds(t, b.Replica, "mezzo/teams@3=web", "opa/policies@1=allow")

	put(l.Replica, "opa/key", 5, document.Private, "next")
	put(l.Replica, "opa/policies", 6, document.Cluster, "deny")
	holds(t, b.Replica, "mezzo/teams@3=web", "opa/policies@6=deny")
	put(l.Replica, "opa/policies", 7, document.Masters, "hidden")
	holds(t, b.Replica, "mezzo/teams@3=web")

	b.subscriber.Read([]string{"net"})
	holds(t, b.Replica, "net/leases@2=")
	l.Apply(document.Update{Removed: []document.Key{key("net/leases")}})
	holds(t, b.Replica)
}

// After a backup is restored, version numbers go backward, so the same version number can refer to different data.
func TestReturningAgentGetsOnlyWhatDiffers(t *testing.T) {
	t.Parallel()
	l, b, large := newLibrary(t, true), newBorrower("a1"), strings.Repeat("x", document.MaxSize)
	put(l.Replica, "p/large", 1, document.Cluster, large)
	put(b.Replica, "p/large", 1, document.Cluster, large)
	put(l.Replica, "p/older", 2, document.Cluster, "old")
	put(b.Replica, "p/older", 9, document.Cluster, "new")
	put(l.Replica, "p/other", 3, document.Cluster, "one")
	put(b.Replica, "p/other", 3, document.Cluster, "two")
	put(b.Replica, "p/reverted", 8, document.Cluster, "gone")
	b.connect(t, l, "p")
	holds(t, b.Replica, "p/large@1=xxxxx", "p/older@2=old", "p/other@3=one")
	put(l.Replica, "p/other", 4, document.Cluster, "three")
	holds(t, b.Replica, "p/large@1=xxxxx", "p/older@2=old", "p/other@4=three")
	if n := b.received.Load(); n > 1000 {
		t.Errorf("the master sent %d bytes", n)
	}
}

func TestSlowAgentSkipsVersions(t *testing.T) {
	t.Parallel()
	l := newLibrary(t, true)
	put(l.Replica, "p/large", 1, document.Cluster, "")
	slow, quick := newBorrower("slow").connect(t, l, "p"), newBorrower("quick").connect(t, l, "p")
	holds(t, slow.Replica, "p/large@1=")
	conn := l.conn("slow")
	slow.stalled.Lock()
	resume := sync.OnceFunc(slow.stalled.Unlock)
	defer resume()
	const versions = 24 // more than a connection's queue could hold
	for v := uint64(2); v <= versions; v++ {
		put(l.Replica, "p/large", v, document.Cluster, strings.Repeat(fmt.Sprintf("%05d", v), document.MaxSize/5))
		holds(t, quick.Replica, fmt.Sprintf("p/large@%d=%05[1]d", v))
	}
	resume()
	holds(t, slow.Replica, fmt.Sprintf("p/large@%d=%05[1]d", versions))
	if !bytes.Equal(slow.Get(key("p/large")).Data, l.Get(key("p/large")).Data) {
		t.Error("the document has changed on its way")
	}
	if n := slow.received.Load() / document.MaxSize; n > versions/2 || l.conn("slow") != conn {
		t.Errorf("the slow agent got %d versions, and its connection went from %s to %s", n, conn, l.conn("slow"))
	}
}

// The master remembers only a few thousand changes. An agent that falls further behind must still catch up.
func TestAgentCatchesUpAfterManyChanges(t *testing.T) {
	t.Parallel()
	l := newLibrary(t, true)
	put(l.Replica, "p/removed", 1, document.Cluster, "old")
	b := newBorrower("a1").connect(t, l, "p")
	holds(t, b.Replica, "p/removed@1=old")
	u := document.Update{Complete: true}
	for i := range 10_000 {
		u.Put = append(u.Put, document.Document{Key: key(fmt.Sprint("p/", i)), Version: 2, Audience: document.Cluster})
	}
	l.Apply(u)
	put(l.Replica, "p/last", 3, document.Cluster, "new")
	l.Apply(document.Update{Complete: true, Put: []document.Document{l.Get(key("p/last"))}})
	holds(t, b.Replica, "p/last@3=new")
}

func TestUnregisteredAgentGetsNoDocuments(t *testing.T) {
	t.Parallel()
	l := newLibrary(t, true)
	put(l.Replica, "p/d", 1, document.Cluster, "data")
	b := newBorrower("stranger").connect(t, l)
	eventually(t, "true", func() string { return fmt.Sprint(l.conn("stranger") != "") })
	l.ping("stranger")
	b.next(t)
	b.client.Send(l.conn("stranger"), &linkv1.ToMaster{Body: &linkv1.ToMaster_ReadDocuments{ReadDocuments: &linkv1.ReadDocuments{Number: 1, Owners: []string{"p"}}}})
	for range 2 { // if the master sent a document update, it would arrive before the second answer
		b.client.Send(l.conn("stranger"), &linkv1.ToMaster{Body: &linkv1.ToMaster_WriteDocuments{WriteDocuments: &linkv1.WriteDocuments{
			Changes: []*linkv1.DocumentPart{{Owner: "p", Name: "agents/stranger"}},
		}}})
		if msg := b.next(t); !msg.GetDocumentsWritten().GetNoLeader() {
			t.Fatalf("the agent got %v", msg)
		}
	}
	holds(t, l.Replica, "p/d@1=data")
}

func TestEarlierReleasesHaveNoDocuments(t *testing.T) {
	t.Parallel()
	oldMaster, b := newLibrary(t, false), newBorrower("a1")
	put(b.Replica, "p/d", 1, document.Cluster, "kept")
	b.connect(t, oldMaster, "p").subscriber.Report(&linkv1.Revisions{Policies: "r1"})
	if _, err := b.subscriber.Write(t.Context(), entry("p/agents/a1", 0, "")); !errors.Is(err, replica.ErrNoLeader) {
		t.Errorf("a write to an earlier master: %v", err)
	}
	oldMaster.ping("a1")
	if msg := b.next(t); msg.GetPing() == nil {
		t.Errorf("the agent got %v", msg)
	}
	holds(t, b.Replica, "p/d@1=kept")

	l := newLibrary(t, true)
	oldAgent, newAgent := newBorrower("old").connect(t, l), newBorrower("new").connect(t, l, "p")
	put(l.Replica, "p/d", 1, document.Cluster, "data")
	holds(t, newAgent.Replica, "p/d@1=data")
	l.ping("old")
	if msg := oldAgent.next(t); msg.GetPing() == nil {
		t.Errorf("an earlier agent got %v", msg)
	}
}

func entry(path string, replaces uint64, data string) document.Change {
	return document.Change{Key: key(path), Replaces: replaces, Audience: document.Cluster, Data: []byte(data)}
}

func TestAgentWritesOnlyItsOwnEntries(t *testing.T) {
	t.Parallel()
	l := newLibrary(t, true)
	a1, a2 := newBorrower("a1").connect(t, l, "net"), newBorrower("a2").connect(t, l, "net")
	if version, err := a1.subscriber.Write(t.Context(), entry("net/agents/a1", 0, "key")); err != nil || version != 1 {
		t.Fatal(version, err)
	}
	holds(t, a2.Replica, "net/agents/a1@1=key")
	if _, err := a1.subscriber.Write(t.Context(), entry("net/agents/a1", 0, "again")); !errors.Is(err, document.ErrConflict) {
		t.Errorf("a write of an old version: %v", err)
	}
	var many []document.Change
	for i := range 8 {
		many = append(many, entry(fmt.Sprintf("p%d/agents/a1", i), 0, ""))
	}
	for says, changes := range map[string][]document.Change{
		"net/agents/a2: on this agent, it can write only agents/a1": {entry("net/agents/a1", 1, ""), entry("net/agents/a2", 0, "")},
		"net/leases: on this agent":                                 {{Key: key("net/leases"), Delete: true}},
		"belongs to another owner":                                  {entry("mezzo/agents/a1", 0, "")},
		"mezzo/cluster: it belongs to another owner":                {entry(replica.ClusterFile.String(), 0, "{}")},
		"invalid document":                                          {entry("../agents/a1", 0, "")},
		"audience":                                                  {{Key: key("net/agents/a1"), Replaces: 1, Audience: document.Masters}},
		"has 8193 bytes":                                            {entry("net/agents/a1", 1, strings.Repeat("x", 8193))},
		"too large":                                                 {entry("net/agents/a1", 1, strings.Repeat("x", linkv1.MaxMessage))},
		"at most 8 plugins":                                         many,
		"1 to 8 documents":                                          slices.Concat(many, many),
	} {
		if _, err := a1.subscriber.Write(t.Context(), changes...); err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("got the error %v, want %q", err, says)
		}
	}
	holds(t, l.Replica, "net/agents/a1@1=key")
	if _, err := a1.subscriber.Write(t.Context(), document.Change{Key: key("net/agents/a1"), Replaces: 1, Delete: true}); err != nil {
		t.Fatal(err)
	}
	holds(t, a2.Replica)
}

func TestEntriesOfFormerAgentsAreDeleted(t *testing.T) {
	t.Parallel()
	l := newLibrary(t, true)
	for _, path := range []string{"net/agents/a1", "net/agents/a2", "dns/agents/a2", "net/agents/a2/lease", "net/leases"} {
		put(l.Replica, path, 1, document.Cluster, "")
	}
	err := link.DeleteEntries(t.Context(), l.Replica, func() (func(string) bool, error) {
		return func(agent string) bool { return agent == "a1" }, nil
	})
	if err != nil {
		t.Fatal(err)
	}
	holds(t, l.Replica, "net/agents/a1@1=", "net/agents/a2/lease@1=", "net/leases@1=")
}

func TestNextLeaderGetsSubscriptionAndRevisions(t *testing.T) {
	t.Parallel()
	l := newLibrary(t, true)
	b := newBorrower("a1").connect(t, l, "p")
	reported := func() string { return l.server.Revisions(l.conn("a1")).GetPolicies() }
	for _, revision := range []string{"r1", "r2"} {
		b.subscriber.Report(&linkv1.Revisions{Policies: revision})
		eventually(t, revision, reported)
	}
	l.server.Follow()
	put(l.Replica, "p/d", 1, document.Cluster, "new")
	l.server.Lead(2, &linkv1.Welcome{}, l)
	holds(t, b.Replica, "p/d@1=new")
	eventually(t, "r2", reported)
}

func TestAgentTakesNoDocumentsFromFormerLeader(t *testing.T) {
	t.Parallel()
	l := newLibrary(t, true)
	put(l.Replica, "opa/policies", 1, document.Cluster, "old")
	b := newBorrower("a1")
	b.epoch = 2
	put(b.Replica, "opa/policies", 2, document.Cluster, "new")
	b.connect(t, l, "opa")
	entry := document.Change{Key: key("opa/agents/a1"), Audience: document.Cluster}
	if _, err := b.subscriber.Write(t.Context(), entry); !errors.Is(err, replica.ErrNoLeader) {
		t.Errorf("a write to the former leader returns %v", err)
	}
	holds(t, newBorrower("a2").connect(t, l, "opa").Replica, "opa/policies@1=old")
	holds(t, b.Replica, "opa/policies@2=new")
}

func TestCopyIsCurrentOnlyWhileRegistered(t *testing.T) {
	t.Parallel()
	l := newLibrary(t, true)
	put(l.Replica, "p/d", 1, document.Cluster, "old")
	b := newBorrower("a1").connect(t, l, "p")
	current := func() string {
		if !b.subscriber.IsCurrent() {
			return "unknown"
		}
		return string(b.Get(key("p/d")).Data)
	}
	eventually(t, "old", current)
	l.server.Follow()
	eventually(t, "unknown", current)
	put(l.Replica, "p/d", 2, document.Cluster, "new")
	l.server.Lead(2, &linkv1.Welcome{}, l)
	eventually(t, "new", current)
}
