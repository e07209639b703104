package main

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net/http"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/host/internal/auth/tlsconfig"
	"github.com/mezzo-cluster/mezzo/host/internal/config"
	"github.com/mezzo-cluster/mezzo/host/internal/daemon"
	"github.com/mezzo-cluster/mezzo/host/internal/master/registry"
	"github.com/mezzo-cluster/mezzo/host/internal/master/registry/raftstore"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/sdk/document"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

// documentClient adds the flag --recover to a command. The command calls the returned function when it runs, and closes the client's Masters.
func documentClient(o *cli.Options, cmd *cobra.Command) func() (replica.Client, error) {
	path := cmd.Flags().String("recover", "", "skip logins and policies, as root on a master's machine; `FILE` is that master's configuration")
	return func() (replica.Client, error) {
		if *path != "" {
			conf, err := loadMaster(*path)
			if err != nil {
				return replica.Client{}, err
			}
			return recoveryClient(conf)
		}
		c, err := o.Client()
		if err != nil {
			return replica.Client{}, err
		}
		return replica.Client{Masters: c.Client}, nil
	}
}

// forAdministrators makes a command and its subcommands say whom they're for when the policies refuse them.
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
		if leader.IsStatus(err, http.StatusForbidden) && recoverFile(cmd) == "" && !ownSecret {
			return fmt.Errorf("`%s` is for administrators: %w", cmd.CommandPath(), err)
		}
		return err
	}
	return c
}

// loadMaster returns the master block of a configuration.
func loadMaster(path string) (*config.Master, error) {
	settings, err := config.Load(path)
	if err != nil {
		return nil, err
	}
	if settings.Master == nil {
		return nil, fmt.Errorf("%s has no master block", path)
	}
	return settings.Master, nil
}

// recoveryClient returns a client with the recovery token of a master on this machine. That master must be running, and sends the client on to the leader.
func recoveryClient(conf *config.Master) (replica.Client, error) {
	token, err := os.ReadFile(daemon.RecoveryFile(conf.DataDir))
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return replica.Client{}, fmt.Errorf("read the recovery token: %w; a master writes it once its cluster has a leader, so start this one first", err)
	case err != nil:
		return replica.Client{}, fmt.Errorf("read the recovery token: %w; run this as root", err)
	}
	secure, _, err := tlsconfig.Mutual(conf.TLS)
	if err != nil {
		return replica.Client{}, err
	}
	masters, err := leader.New(leader.Config{
		Masters: []string{conf.ClientAddress()}, TLS: secure, Token: func() string { return strings.TrimSpace(string(token)) },
	})
	return replica.Client{Masters: masters}, err
}

// seedRegistry creates a cluster on a stopped master, with a registry that already has documents. The master's plugins have them at their
// first start. If the master has a registry, the error is raftstore.ErrExists, and nothing changes.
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

// createRegistry fills the empty data_dir of a stopped master, including its copy of the documents.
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
