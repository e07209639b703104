package main

import (
	"crypto/rand"
	"fmt"
	"log/slog"
	"net/http"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/clusteradmin"
	"github.com/mezzo-cluster/mezzo/host/internal/config"
	"github.com/mezzo-cluster/mezzo/host/internal/daemon"
	"github.com/mezzo-cluster/mezzo/host/internal/master/registry"
	"github.com/mezzo-cluster/mezzo/host/internal/master/registry/raftstore"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/sdk/document"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

// forAdministrators makes a command and its subcommands add "is for administrators" to the error when a policy denies them.
func forAdministrators(c *cobra.Command) *cobra.Command {
	for _, sub := range c.Commands() {
		forAdministrators(sub)
	}
	run := c.RunE
	if run == nil {
		return c
	}
	c.RunE = func(cmd *cobra.Command, args []string) error {
		err := run(cmd, args)
		ownSecret := cmd.Name() == "passwd" && len(args) == 0
		if leader.IsStatus(err, http.StatusForbidden) && clusteradmin.RecoverFile(cmd) == "" && !ownSecret {
			return fmt.Errorf("`%s` is for administrators: %w", cmd.CommandPath(), err)
		}
		return err
	}
	return c
}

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
