package raftstore

import (
	"cmp"
	"context"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/mezzo-cluster/mezzo/host/internal/master/registry"
	"github.com/mezzo-cluster/mezzo/host/internal/master/registry/peer"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/internal/sys/atomicfile"
	"github.com/mezzo-cluster/mezzo/sdk/document"
)

const (
	// maxDocuments is how many bytes all documents may take in a snapshot. Agents can't write once half of that is
	// used, which leaves room for an operator to change logins or policies.
	maxDocuments = 64 << 20
	// leastVersionKey is the key of a minimum document version in Raft's database. The replica isn't updated until the registry reaches
	// that version. Otherwise, the replica would go back to older documents while a master replays its log or copies the leader's log.
	leastVersionKey = "MezzoDocuments"
	// RecoveryPrefix begins each recovery token.
	RecoveryPrefix = "mezzo-recovery."
)

// sharing tracks what the store has copied from the registry to the replica.
type sharing struct {
	mu sync.Mutex
	// generation is the fsm's generation when its documents were last copied to the replica.
	generation uint64
	tokens     atomic.Value // the recovery tokens, as a []string
}

// RecoveryFile returns the path of the file that holds the recovery token, given the registry's folder.
func RecoveryFile(dir string) string { return filepath.Join(dir, "recovery-token") }

// RecoveryTokens returns a token for each of the masters' keys, or none if it's too early. The first one is in this master's RecoveryFile.
func (s *Store) RecoveryTokens() []string {
	tokens, _ := s.sharing.tokens.Load().([]string)
	return tokens
}

// Write implements document.Writer. It returns replica.ErrNoLeader unless this master is the leader.
func (s *Store) Write(ctx context.Context, changes ...document.Change) (uint64, error) {
	return s.WriteOnce(ctx, "", changes...)
}

// WriteOnce is like Write, but idempotent: if a recent write had the same ID, it changes nothing and returns that
// write's version. It blocks until this master's replica has the changes.
func (s *Store) WriteOnce(ctx context.Context, id string, changes ...document.Change) (uint64, error) {
	op := registry.WriteDocuments{ID: cmp.Or(id, rand.Text()), Changes: changes, Limit: maxDocuments}
	if op.OnlyAgentEntries() {
		op.Limit /= 2
	}
	if err := op.Validate(); err != nil {
		return 0, err
	}
	version, err := s.commitDocuments(ctx, op)
	if errors.Is(err, ErrNotLeader) {
		return 0, fmt.Errorf("%w: %w", replica.ErrNoLeader, err)
	}
	if err != nil {
		return 0, err
	}
	return version, s.share()
}

func (s *Store) commitDocuments(ctx context.Context, op registry.WriteDocuments) (uint64, error) {
	epoch := s.epoch.Load()
	if !s.elected(epoch) {
		return 0, ErrNotLeader
	}
	// Check before proposing. Otherwise, even a write that fails would be added to Raft's log.
	if err := s.fsm.check(op); err != nil {
		return 0, err
	}
	done := s.propose(epoch, op)()
	return done.version, done.err
}

// keepSharing copies changes to the replica. It runs in its own goroutine, so that Raft doesn't wait for the replica's disk writes.
func (s *Store) keepSharing() {
	for {
		_ = s.share() // on error, share itself stops the master
		select {
		case <-s.fsm.shareable:
		case <-s.ctx.Done():
			return
		}
	}
}

// share copies the registry's documents to the replica, and saves the recovery token. It does nothing while the registry is
// behind the replica. A disk error stops the master, because otherwise the master's next start would use outdated logins.
func (s *Store) share() error {
	s.sharing.mu.Lock()
	defer s.sharing.mu.Unlock()
	now, changed := s.fsm.sharedSince(s.sharing.generation)
	if !changed || s.cluster() == "" || now.version < s.leastVersion() {
		return nil
	}
	err := s.setLeastVersion(now.version)
	if err == nil {
		err = errors.Join(s.opts.Documents.Apply(document.Update{Complete: true, Put: now.documents}), s.saveRecoveryToken(now.secret))
	}
	if err != nil {
		s.db.fail(fmt.Errorf("%w; fix this and restart the master", err))
		return err
	}
	s.sharing.generation = now.generation
	return nil
}

// shareAsLeader is like share, but updates the replica even if the replica is ahead. The registry must have all committed changes.
func (s *Store) shareAsLeader(version uint64) error {
	if version < s.leastVersion() { // happens if this master was recovered before it had copied the whole registry
		if err := s.setLeastVersion(version); err != nil {
			return err
		}
	}
	return s.share()
}

func (f *folder) leastVersion() uint64 {
	version, _ := f.db.GetUint64([]byte(leastVersionKey)) // the key doesn't exist until the first version is stored
	return version
}

func (f *folder) setLeastVersion(version uint64) error {
	if version == f.leastVersion() {
		return nil
	}
	return f.db.write(func() error { return f.db.BoltStore.SetUint64([]byte(leastVersionKey), version) })
}

// saveRecoveryToken derives the recovery tokens from the registry's secret, the cluster's ID and the masters' keys, and writes the first
// to RecoveryFile. Backups don't include the cluster's ID, and a former master's disk doesn't have a key that is made later.
func (s *Store) saveRecoveryToken(secret []byte) error {
	if len(secret) == 0 || s.RecoveryTokens() != nil {
		return nil
	}
	keys := [][]byte{nil} // a single master needs no key
	if s.opts.Key != nil {
		keys = s.opts.Key.TicketSecrets()
	}
	var tokens []string
	for _, key := range keys {
		derived, err := hkdf.Key(sha256.New, slices.Concat(secret, key), []byte(s.cluster()), "mezzo recovery v1", sha256.Size)
		if err != nil {
			return fmt.Errorf("derive the recovery token: %w", err)
		}
		tokens = append(tokens, RecoveryPrefix+hex.EncodeToString(derived))
	}
	s.sharing.tokens.Store(tokens)
	if err := atomicfile.Write(RecoveryFile(s.dir), []byte(tokens[0]+"\n"), 0o600); err != nil {
		return fmt.Errorf("save the recovery token: %w", err)
	}
	return nil
}

// sealPrivate removes the private documents from the map and encrypts them for a backup. If key is nil, it returns only their names.
func sealPrivate(all map[string]document.Document, key *peer.Key) (private registry.PrivateDocuments) {
	var taken []document.Document
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if all[name].Audience == document.Private {
			private.Names, taken = append(private.Names, name), append(taken, all[name])
			delete(all, name)
		}
	}
	if key != nil && len(taken) > 0 {
		data, _ := json.Marshal(taken) // can't fail
		private.Sealed = key.Seal(data)
	}
	return private
}
