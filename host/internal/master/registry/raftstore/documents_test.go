package raftstore

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/master/registry"
	"github.com/mezzo-cluster/mezzo/host/internal/master/registry/peer"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/sdk/document"
)

// logins returns the content of a document in the node's replica.
func (n *node) logins() string { return string(n.opts.Documents.Get(replica.Logins).Data) }

// put makes a change on the leader. Empty data deletes the document.
func (all nodes) put(key document.Key, audience document.Audience, data string) (*node, error) {
	all[0].t.Helper()
	return all.onLeader(func(n *node) error {
		_, err := n.opts.Documents.Write(n.ctx, document.Change{
			Key: key, Replaces: n.opts.Documents.Get(key).Version, Audience: audience, Data: []byte(data), Delete: data == "",
		})
		return err
	})
}

func (all nodes) setLogins(data string) *node {
	all[0].t.Helper()
	leader, err := all.put(replica.Logins, document.Masters, data)
	must(all[0].t, err)
	return leader
}

func (all nodes) awaitLogins(want string) {
	all[0].t.Helper()
	for _, n := range all {
		eventually(n.t, "the replica has "+want, func() bool { return n.logins() == want })
	}
}

func TestDocumentsSurviveFailover(t *testing.T) {
	t.Parallel()
	all := newNodes(t, 3).run()
	leader := all.setLogins("alice")
	if got := leader.logins(); got != "alice" {
		t.Errorf("after the write, the leader has %q", got)
	}
	all.awaitLogins("alice")
	written := leader.opts.Documents.Get(replica.Logins).Version // more than 1 if an election has made setLogins write again
	removal := document.Change{Key: replica.Logins, Replaces: written, Audience: document.Masters, Data: []byte("nobody")}
	remove := func(n *node) error {
		version, err := n.WriteOnce(t.Context(), "removal", removal)
		if err == nil && (version != written+1 || n.logins() != "nobody") {
			t.Errorf("got version %d with %q", version, n.logins())
		}
		return err
	}
	leader, err := all.onLeader(remove)
	must(t, err)
	leader.halt()
	leader, err = all.onLeader(remove) // retry, as a client would if it had missed the answer
	must(t, err)
	_, err = all.onLeader(func(n *node) error { _, err := n.Write(t.Context(), removal); return err })
	if !errors.Is(err, document.ErrConflict) {
		t.Errorf("another client got %v", err)
	}
	for _, n := range all.without(leader) {
		if n.Store == nil {
			_, err = n.run().opts.Documents.Write(t.Context(), removal)
		}
	}
	if !errors.Is(err, replica.ErrNoLeader) {
		t.Errorf("a follower answers %v", err)
	}
	all.awaitLogins("nobody")
}

func TestEpochBeginsWithCurrentReplica(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s := open(t, dir)
	nextEpoch(t, s)
	_, err := s.Write(t.Context(), document.Change{Key: replica.Logins, Audience: document.Masters, Data: []byte("alice")})
	must(t, errors.Join(err, s.Close()))
	s = open(t, dir)
	defer s.Close()
	if state := nextEpoch(t, s).State; len(state.Documents.All) > 0 || s.opts.Documents.Get(replica.Logins).Version != 1 {
		t.Errorf("the state machine gets %v, and the replica has %v", state.Documents, s.opts.Documents.All())
	}
}

// A removed user must not come back while a master loads an old snapshot, replays its log, or copies the leader's log.
func TestReplicaNeverGoesBack(t *testing.T) {
	t.Parallel()
	all := newNodes(t, 2).run()
	all.setLogins("alice")
	all.awaitLogins("alice")
	must(t, all[0].raft.Snapshot().Error())
	for i := range 50 {
		all.setLogins(fmt.Sprint("alice and ", i))
	}
	all.setLogins("")
	all.awaitLogins("")
	all[0].halt()
	all[1].halt()

	newcomer := newNode(t)
	ctx, cancel := context.WithCancel(t.Context())
	var watchers sync.WaitGroup
	defer watchers.Wait()
	defer cancel()
	for _, n := range append(slices.Clone(all), newcomer) {
		copied, _ := replica.Open("")
		n.options.Documents = copied
		watchers.Go(func() {
			_ = copied.Watch(ctx, func(document.Key) bool { return true }, func(u document.Update) error {
				if len(u.Put) > 0 && string(u.Put[0].Data) != "bob" {
					t.Errorf("the master at %s went back to %q", n.options.Address, u.Put[0].Data)
				}
				return nil
			})
		})
	}
	must(t, all[0].run().share()) // without its peers, this master loads its snapshot but can't apply later log entries
	if got := all[0].logins(); got != "" {
		t.Errorf("the snapshot brought back %q", got)
	}
	all[1].run()
	all.admit("replayed")
	must(t, all.join(newcomer.run()))
	if least := newcomer.leastVersion(); least < 52 {
		t.Errorf("the newcomer fills its replica from version %d on", least)
	}
	all = append(all, newcomer)
	all.setLogins("bob")
	all.awaitLogins("bob")
}

func TestBackupSealsPrivateDocuments(t *testing.T) {
	t.Parallel()
	all := newNodes(t, 1).run()
	all.setLogins("alice")
	_, err := all.put(document.Key{Owner: "test", Name: "key"}, document.Private, "private")
	must(t, err)
	backup, err := all[0].Backup()
	must(t, err)
	if kept := backup.State.Documents.List(); len(kept) != 1 || backup.Version != 5 || !slices.Equal(backup.Private.Names, []string{"test/key"}) {
		t.Errorf("the backup has format %d, %v and %v", backup.Version, kept, backup.Private.Names)
	}
	rotated, _ := peer.NewKey(testKey+"new", testKey)
	if data, err := rotated.Unseal(backup.Private.Sealed); err != nil || !strings.Contains(string(data), `"name":"key"`) {
		t.Errorf("got %s, %v", data, err)
	}
	other, _ := peer.NewKey(testKey + "new")
	_, err = other.Unseal(backup.Private.Sealed)
	says(t, err, "none of the keys")
	if state, _ := all[0].State(); len(state.Documents.All) != 2 {
		t.Errorf("after the backup, the registry has %v", state.Documents.All)
	}
}

func TestRecoveredMasterReusesNoVersion(t *testing.T) {
	t.Parallel()
	all := newNodes(t, 3).run()
	all.setLogins("alice")
	all.awaitLogins("alice")
	all[2].halt()
	lost := all.setLogins("lost").opts.Documents.Get(replica.Logins).Version
	all[0].halt()
	all[1].halt()
	must(t, recoverAlone(t.Context(), all[2].options, func(string) error { return nil }))
	all[2:].run().awaitLogins("alice")
	if next := all[2:].setLogins("bob").opts.Documents.Get(replica.Logins).Version; next <= lost {
		t.Errorf("got version %d, and %d was in use", next, lost)
	}
}

func TestRecoveryToken(t *testing.T) {
	t.Parallel()
	var tokens []string
	for _, all := range []nodes{newNodes(t, 2).run(), newNodes(t, 1).run()} {
		_, err := all.onLeader(func(n *node) error {
			_, err := n.apply(0, registry.PutSecret{Secret: []byte("as in a backup")})()
			return err
		})
		must(t, err)
		for _, n := range all {
			eventually(t, "the file has the token", func() bool {
				text, _ := os.ReadFile(RecoveryFile(n.dir))
				return len(text) > 0 && string(text) == n.RecoveryTokens()[0]+"\n"
			})
			tokens = append(tokens, n.RecoveryTokens()...)
		}
	}
	if tokens[0] != tokens[1] || tokens[0] == tokens[2] {
		t.Errorf("two masters of one cluster, and one of another with the same secret, have %q", tokens)
	}
}
