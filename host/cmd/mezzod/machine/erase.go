package machine

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"

	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team"
	"github.com/mezzo-cluster/mezzo/internal/server/listener"
)

// othersHaveKeys reports whether another master leads, and accepts each key that this machine has.
func (m *Machine) othersHaveKeys(ctx context.Context, r *record) bool {
	isAccepted := func(key string) bool {
		c, err := m.newClient(r, team.Scheduler, team.Secret([]byte(key), team.Scheduler))
		if err != nil {
			return false
		}
		defer c.Close()
		_, err = replica.Client{Masters: c.Client}.Get(ctx, replica.Schedulers) // only the leader answers this
		return err == nil && c.Last().Host != r.at(masterPort)
	}
	keys, err := listener.ReadSharedKeys(m.keyFile())
	return err == nil && len(slices.DeleteFunc(keys, isAccepted)) == 0
}

// eraseKeys deletes the key of a master's machine that has left, and the data that has keys or secrets. The audit logs stay.
func (m *Machine) eraseKeys(r *record) error {
	if !r.KeysElsewhere {
		if exists(m.keyFile()) {
			m.say("No other master has confirmed that it has the cluster's keys, so they stay on this disk.")
		}
		return nil
	}
	m.say("Erasing the cluster's keys and admin-secret. Saved logins, earlier old-DATE folders and any keys for older backups stay.")
	err := errors.Join(os.RemoveAll(m.keyFile()), os.RemoveAll(m.secretFile()))
	for _, dir := range []string{
		m.tlsDir(), m.backupDir(), filepath.Join(m.dataDir(scheduler), "store"),
		filepath.Join(m.dataDir(master), "registry"), filepath.Join(m.dataDir(master), "documents"),
		filepath.Join(m.dataDir(master), "sessions"),
	} {
		entries, _ := dataIn(dir) // the folder may be missing. It stays, because it may be a link or a mount point
		for _, e := range entries {
			err = errors.Join(err, os.RemoveAll(filepath.Join(dir, e.Name())))
		}
	}
	return err
}
