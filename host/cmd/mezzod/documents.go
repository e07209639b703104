package main

import (
	"crypto/rand"
	"log/slog"

	"github.com/mezzo-cluster/mezzo/host/internal/config"
	"github.com/mezzo-cluster/mezzo/host/internal/daemon"
	"github.com/mezzo-cluster/mezzo/host/internal/master/registry"
	"github.com/mezzo-cluster/mezzo/host/internal/master/registry/raftstore"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/sdk/document"
)

// seedRegistry creates a cluster on a stopped master. The new registry already has the given documents, so the master's plugins
// see them on their first start. If the master has a registry, seedRegistry changes nothing and returns raftstore.ErrExists.
func seedRegistry(conf *config.Master, log *slog.Logger, changes ...document.Change) error {
	state, write := registry.NewState(), registry.WriteDocuments{ID: rand.Text(), Changes: changes}
	if err := write.Validate(); err != nil {
		return err
	}
	if err := state.Apply(write); err != nil {
		return err
	}
	return createRegistry(conf, log, registry.Snapshot{State: state})
}

// createRegistry restores a snapshot into a stopped master's empty data_dir. It also writes the master's copy of the shared documents.
func createRegistry(conf *config.Master, log *slog.Logger, content registry.Snapshot) error {
	if err := daemon.MakeDataDir(conf.DataDir); err != nil {
		return err
	}
	o, err := daemon.RegistryOptions(conf, log)
	if err != nil {
		return err
	}
	if o.Documents, err = replica.Open(daemon.DocumentDir(conf.DataDir)); err != nil {
		return err
	}
	return raftstore.Restore(o, content)
}
