// Package clusteradmin connects the administrators' commands to the shared documents, with or without --recover. Only mezzod's
// commands import it.
package clusteradmin

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/host/internal/auth/tlsconfig"
	"github.com/mezzo-cluster/mezzo/host/internal/config"
	"github.com/mezzo-cluster/mezzo/host/internal/daemon"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

// DocumentClient adds the --recover flag to a command, and returns a function that connects to the cluster. The command
// must call that function at run time, and close the client's Masters field when it's done.
func DocumentClient(o *cli.Options, cmd *cobra.Command) func() (replica.Client, error) {
	path := cli.AddRecoverFlag(cmd)
	return func() (replica.Client, error) {
		if *path != "" {
			return RecoveryClient(*path)
		}
		c, err := o.Client()
		if err != nil {
			return replica.Client{}, err
		}
		return replica.Client{Masters: c.Client}, nil
	}
}

// RecoverFile returns the value of --recover, which DocumentClient adds to a command.
func RecoverFile(cmd *cobra.Command) string {
	file, _ := cmd.Flags().GetString("recover") // the result is "" if the command has no such flag
	return file
}

// LoadMaster returns the master block of a configuration.
func LoadMaster(path string) (*config.Master, error) {
	settings, err := config.Load(path)
	if err != nil {
		return nil, err
	}
	if settings.Master == nil {
		return nil, fmt.Errorf("%s has no master block", path)
	}
	return settings.Master, nil
}

// RecoveryClient returns a client that logs in with the recovery token of a master on this machine. That master must be
// running, because the client connects to it first, and is redirected to the leader from there.
func RecoveryClient(path string) (replica.Client, error) {
	conf, err := LoadMaster(path)
	if err != nil {
		return replica.Client{}, err
	}
	token, err := os.ReadFile(daemon.RecoveryFile(conf.DataDir))
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return replica.Client{}, fmt.Errorf(
			"read the recovery token: %w; a master writes it once its cluster has a leader, so start this one first", err)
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
