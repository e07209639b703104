//go:build unix

package plugin

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"google.golang.org/grpc"

	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/sdk/document"
	authorizerv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/authorizer/v1"
)

// masters stands in for the registry: it compares versions, and passes changes to the host's copy.
type masters struct {
	t       *testing.T
	replica *replica.Replica

	mu      sync.Mutex
	version uint64
}

func (f *fixture) masters() *masters {
	m := &masters{t: f.t, replica: f.Host.options.Documents}
	m.replica.WriteTo(m)
	return m
}

func (m *masters) Write(_ context.Context, changes ...document.Change) (uint64, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.version++
	var u document.Update
	for _, c := range changes {
		switch {
		case m.replica.Get(c.Key).Version != c.Replaces:
			return 0, document.ErrConflict
		case c.Delete:
			u.Removed = append(u.Removed, c.Key)
		default:
			u.Put = append(u.Put, document.Document{Key: c.Key, Version: m.version, Audience: c.Audience, Data: c.Data})
		}
	}
	return m.version, m.replica.Apply(u)
}

func key(path string) document.Key {
	owner, name, _ := strings.Cut(path, "/")
	return document.Key{Owner: owner, Name: name}
}

// change applies c regardless of the document's current version, and returns the new version.
func (m *masters) change(c document.Change) uint64 {
	c.Replaces = m.replica.Get(c.Key).Version
	version, err := m.Write(m.t.Context(), c)
	if err != nil {
		m.t.Error(err)
	}
	return version
}

func (m *masters) put(path, data string) uint64 {
	return m.change(document.Change{Key: key(path), Audience: document.Cluster, Data: []byte(data)})
}

// order tells the test plugin to write a change.
func (m *masters) order(owner string, c document.Change) {
	data, err := json.Marshal([]document.Change{c})
	if err != nil {
		m.t.Fatal(err)
	}
	m.put(owner+"/orders", string(data))
}

// journal returns what a test plugin's processes have written to their journal file.
func (f *fixture) journal(s Spec) string {
	text, _ := os.ReadFile(filepath.Join(f.options.DataDir, s.processName(), "journal")) // a missing file counts as empty
	return string(text)
}

func (f *fixture) notes(s Spec, want string) {
	f.t.Helper()
	defer func() {
		if f.t.Failed() {
			f.t.Logf("the journal of %s:\n%s", s, f.journal(s))
		}
	}()
	eventually(f.t, "the plugin notes "+want, func() bool { return strings.Contains(f.journal(s), want) })
}

func named(s Spec, name string) Spec {
	s.Name = name
	return s
}

// A plugin first gets its own documents, and after that only their changes. An authorizer also gets the teams. A plugin that
// runs only on agents gets no master-only documents. A plugin named "mezzo", the owner of the host's documents, gets none at all.
func TestDocumentsOfPlugins(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	m := f.masters()
	m.put("mezzo/teams", "{}")
	m.put("mezzo/logins", "{}")
	m.put("other/a", "x")
	m.put("test/a", "x")
	m.change(document.Change{Key: key("test/key"), Audience: document.Private})
	authorizer, allocator, isolator := spec(t, "authorizer", "reads"), spec(t, "allocator", "reads"), spec(t, "isolator", "reads")
	impostor := named(isolator, "mezzo")
	f.start(authorizer, allocator, isolator, impostor)
	m.put("test/b", "xy")
	f.notes(authorizer, "update of 3: [mezzo/teams@1:2 test/a@4:1 test/key@5:0]\nupdate of 1: [mezzo/teams@1:2 test/a@4:1 test/b@6:2 test/key@5:0]\n")
	f.notes(allocator, "update of 2: [test/a@4:1 test/key@5:0]\nupdate of 1: [test/a@4:1 test/b@6:2 test/key@5:0]\n")
	f.notes(isolator, "update of 1: [test/a@4:1]\nupdate of 1: [test/a@4:1 test/b@6:2]\n")
	m.change(document.Change{Key: key("test/a"), Delete: true})
	f.notes(isolator, "update of 1: [test/b@6:2]\n")
	m.change(document.Change{Key: key("test/b"), Audience: document.Masters})
	f.notes(isolator, "update of 1: []\n")
	if got := f.journal(impostor); got != "host has documents: false\n" {
		t.Errorf("the journal of the plugin named mezzo: %q", got)
	}
}

func TestDocumentsLargerThanAMessage(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	m := f.masters()
	var want []string
	for i := range 5 {
		version := m.put(fmt.Sprint("test/", i), strings.Repeat("x", document.MaxSize))
		want = append(want, fmt.Sprintf("test/%d@%d:%d", i, version, document.MaxSize))
	}
	if got, err := authorize(t.Context(), f.start(spec(t, "authorizer", "reads")), "alice"); err != nil || got != fmt.Sprint(want) {
		t.Errorf("the first decision was made with %s (%v), want %s", got, err, want)
	}
}

// After a crash or a reload, a new process gets its documents before any call. No call sees older documents than the
// previous call did.
func TestDocumentsComeFirst(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	m := f.masters()
	m.put("test/a", "")
	s := spec(t, "authorizer", "reads")
	p := f.start(s)
	var recovered atomic.Int32
	p.OnStart(func(ctx context.Context, conn grpc.ClientConnInterface, _ *Description) error {
		answer, err := authorizerv1.NewAuthorizerServiceClient(conn).Authorize(ctx, &authorizerv1.AuthorizeRequest{Action: "run_task"})
		if !strings.HasPrefix(answer.GetRevision(), "[test/a@") {
			t.Errorf("recovery found the documents %q (%v)", answer.GetRevision(), err)
		}
		recovered.Add(1)
		return nil
	})
	replaced := make(chan error, 1)
	go func() {
		err := syscall.Kill(p.PID(), syscall.SIGKILL)
		for range 3 {
			err = errors.Join(err, f.Reload(t.Context(), s))
		}
		replaced <- err
	}()
	for newest := 0; len(replaced) == 0; {
		m.put("test/a", "")
		revision, err := authorize(t.Context(), p, "alice")
		if err != nil {
			continue // the plugin is down
		}
		var version int
		if _, err := fmt.Sscanf(revision, "[test/a@%d:0]", &version); err != nil || version < newest {
			t.Errorf("a decision was made with %q, after one with version %d", revision, newest)
		}
		newest = version
	}
	if err := <-replaced; err != nil || recovered.Load() < 3 {
		t.Errorf("%d processes recovered: %v", recovered.Load(), err)
	}
}

// A process that rejects an update makes no more decisions. A replacement process starts only if it accepts its documents.
func TestDocumentsRejected(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	m := f.masters()
	p := f.start(spec(t, "authorizer", "reads"))
	m.put("test/poison", "")
	eventually(t, "a new process has rejected the documents, too", func() bool {
		_, err := authorize(t.Context(), p, "alice")
		return errors.Is(err, ErrDown) && strings.Contains(err.Error(), "pass the shared documents: poisoned")
	})
	m.change(document.Change{Key: key("test/poison"), Delete: true})
	eventually(t, "the plugin decides again", func() bool {
		revision, _ := authorize(t.Context(), p, "alice")
		return revision == "[]"
	})
}

// If the new process rejects the documents during a reload, the current process keeps running.
func TestDocumentsRejectedAtReload(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.masters().put("test/unknown", "")
	p := f.start(spec(t, "authorizer", "reads"))
	if err := f.Reload(t.Context(), spec(t, "authorizer", "picky")); err == nil || !strings.Contains(err.Error(), "unexpected document test/unknown") {
		t.Errorf("Reload returns %v", err)
	}
	if revision, err := authorize(t.Context(), p, "alice"); revision != "[test/unknown@1:0]" {
		t.Errorf("%q, %v", revision, err)
	}
}

// When a master and an agent share a Host, each plugin gets only the write rights of the daemon that it belongs to.
func TestDocumentWrites(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	m := f.masters()
	onMaster, onAgent := named(spec(t, "allocator", "reads"), "pool"), named(spec(t, "isolator", "reads"), "mesh")
	f.start(onMaster, onAgent)
	f.SetLeading(true)
	f.SetAgentID("a1")
	f.notes(onMaster, "wrote pool/leader: conflict false, not allowed false, error <nil>")
	f.notes(onAgent, "wrote mesh/agents/a1: conflict false, not allowed false, error <nil>")
	f.notes(onMaster, "rights: {Leading:true Entry:}")
	f.notes(onAgent, "rights: {Leading:false Entry:agents/a1}")
	if got := m.replica.Get(key("mesh/agents/a1")); string(got.Data) != "hello" || got.Audience != document.Cluster {
		t.Errorf("the agent's entry is %+v", got)
	}

	m.order("pool", document.Change{Key: key("pool/leader"), Audience: document.Masters})
	f.notes(onMaster, "wrote pool/leader: conflict true")
	m.order("mesh", document.Change{Key: key("mesh/agents/a2"), Audience: document.Cluster})
	f.notes(onAgent, "wrote mesh/agents/a2: conflict false, not allowed true")
	m.replica.WriteTo(nil)
	m.order("pool", document.Change{Key: key("pool/a"), Audience: document.Masters})
	f.notes(onMaster, "wrote pool/a: conflict false, not allowed false, error "+replica.ErrNoLeader.Error())
	f.SetLeading(false)
	f.notes(onMaster, "rights: {Leading:false Entry:}")
	m.order("pool", document.Change{Key: key("pool/b"), Audience: document.Masters})
	f.notes(onMaster, "wrote pool/b: conflict false, not allowed true")
}

// The host refuses writes that a plugin has no right to make, even if the plugin doesn't check its rights itself.
func TestDocumentRightsEnforced(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	m := f.masters()
	f.start(spec(t, "authorizer", "trespasses"))
	logged := func(want string) {
		t.Helper()
		eventually(t, "the plugin prints "+want, func() bool { return strings.Contains(f.logs.String(), want) })
	}
	logged("only a plugin of the leading master or of a registered agent can write")
	f.SetAgentID("a1")
	logged("on this agent, it can write only agents/a1")
	if all := m.replica.All(); len(all) > 0 {
		t.Errorf("the plugin has written %v", all)
	}
	f.SetLeading(true)
	logged("test/agents/other OUTCOME_WRITTEN")
	if all := m.replica.All(); len(all) != 1 {
		t.Errorf("the plugin has written %v", all)
	}
}

func TestDocumentOwners(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	plain := named(spec(t, "isolator", "good"), "later")
	specs := []Spec{named(spec(t, "authorizer", "good"), "opa"), plain, named(spec(t, "isolator", "early"), "down")}
	if err := f.Start(t.Context(), specs, Degraded); err != nil {
		t.Fatal(err)
	}
	owners, changed := f.DocumentOwners()
	if want := []string{"down", "mezzo", "opa"}; !slices.Equal(owners, want) {
		t.Errorf("the owners are %q, want %q", owners, want)
	}
	if err := f.Reload(t.Context(), named(spec(t, "isolator", "reads"), "later")); err != nil {
		t.Fatal(err)
	}
	select {
	case <-changed:
	default:
		t.Error("the change wasn't announced")
	}
	if owners, _ = f.DocumentOwners(); !slices.Contains(owners, "later") {
		t.Errorf("after the reload, the owners are %q", owners)
	}
}
