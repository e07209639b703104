package daemon

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/store"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team"
	"github.com/mezzo-cluster/mezzo/internal/sys/ownfolder"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	"github.com/mezzo-cluster/mezzo/sdk/document"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

const (
	// minClusterKey is the minimum number of characters in a cluster key. raft_key_file has the same minimum.
	minClusterKey = 32
	// awaitTime is the timeout for fetching a document. It must be longer than a master's long poll.
	awaitTime = 40 * time.Second
)

// documents is the scheduler's copy of the shared teams, and of the list of schedulers. Without cluster_key_file, it stays empty.
type documents struct {
	replica    *replica.Replica
	teams      *replica.Decoded[team.Document]
	schedulers *replica.Decoded[team.Schedulers]
	key        []byte
	// teamsCurrent is set if the latest fetch of the teams succeeded. The others are for the list of schedulers and the cluster's file.
	teamsCurrent, listCurrent, fileCurrent atomic.Bool
}

// openDocuments reads the cluster's key, and the local copy of the documents in data_dir. It writes nothing.
func (c *Config) openDocuments() (_ *documents, err error) {
	d, dir := &documents{}, ""
	if c.ClusterKeyFile != "" {
		dir = filepath.Join(c.DataDir, "documents")
		if d.key, err = readClusterKey(c.ClusterKeyFile); err != nil {
			return nil, err
		}
	}
	if d.replica, err = replica.Open(dir); err != nil {
		return nil, err
	}
	d.teams, d.schedulers = replica.Decode[team.Document](d.replica, replica.Teams), replica.Decode[team.Schedulers](d.replica, replica.Schedulers)
	return d, nil
}

// readClusterKey returns the first key in a file. The masters accept any of the file's keys, so the scheduler needs only one.
func readClusterKey(path string) ([]byte, error) {
	if err := ownfolder.CheckSecret("cluster_key_file", path); err != nil {
		return nil, err
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("read cluster_key_file: %w", err)
	}
	keys := strings.Fields(string(text))
	if len(keys) == 0 || len(keys[0]) < minClusterKey {
		return nil, fmt.Errorf("cluster_key_file %s has no key of at least %d characters; copy the masters' scheduler_key_file", path, minClusterKey)
	}
	return []byte(keys[0]), nil
}

// signIn returns the client config with a principal's credentials added. The principal is either a team or the scheduler itself.
func (d *documents) signIn(login leader.Config, principal string) leader.Config {
	login.Principal, login.Secret = principal, team.Secret(d.key, principal)
	return login
}

func (d *documents) list() store.List {
	current := d.listCurrent.Load() // read the flag first, or an outdated list could be reported as current
	listed, err := d.schedulers.Get()
	var peers []string
	for _, s := range listed.Schedulers {
		peers = append(peers, s.Raft)
	}
	return store.List{Peers: slices.Compact(slices.Sorted(slices.Values(peers))), Current: current && err == nil}
}

func (d *documents) teamsRevision() string { return d.replica.Get(replica.Teams).Revision() }

// follow keeps the local copy of a document up to date until ctx ends. It stores in *current whether the latest fetch succeeded.
func (d *documents) follow(ctx context.Context, masters replica.Client, key document.Key, current *atomic.Bool, log *slog.Logger) {
	var reported string
	for pause := (backoff.Backoff{First: 100 * time.Millisecond, Last: 2 * time.Second}); ; {
		err := d.fetch(ctx, masters, key, current.Load(), log)
		if current.Store(err == nil); err == nil {
			reported = ""
			pause.Reset()
			continue
		}
		if problem := explain(err); problem != reported && ctx.Err() == nil {
			log.Warn("cannot read a shared document; still using the last version", "document", key.String(), "error", problem)
			reported = problem
		}
		if pause.Wait(ctx) != nil {
			return
		}
	}
}

// fetch updates the local copy of a document from the masters. If the copy is already current, fetch first waits for a change.
func (d *documents) fetch(ctx context.Context, masters replica.Client, key document.Key, current bool, log *slog.Logger) (err error) {
	ctx, cancel := context.WithTimeout(ctx, awaitTime)
	defer cancel()
	var next document.Document
	if current {
		next, err = masters.Await(ctx, key, d.replica.Get(key).Revision())
	} else {
		next, err = masters.Get(ctx, key)
	}
	if err != nil {
		return err
	}
	update := document.Update{Put: []document.Document{next}}
	if next.Version == 0 {
		update = document.Update{Removed: []document.Key{key}}
	}
	if err := d.replica.Apply(update); err != nil {
		log.Warn("the scheduler will start with an older version of a shared document", "document", key.String(), "error", err)
	}
	return nil
}

// explain returns an error's text. For an authentication error, it replaces the advice for CLI users with advice for a scheduler.
func explain(err error) string {
	if refusal, refused := errors.AsType[*leader.StatusError](err); refused && (refusal.Status == http.StatusUnauthorized || refusal.Status == http.StatusForbidden) {
		return fmt.Sprintf(`%s refused the scheduler (%s); the masters need authentication "shared", with the key of cluster_key_file in scheduler_key_file`,
			refusal.URL, cmp.Or(strings.TrimSpace(refusal.Text), http.StatusText(refusal.Status)))
	}
	return err.Error()
}
