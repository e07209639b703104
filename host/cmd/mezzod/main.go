// Command mezzod has the daemons, and the commands that prepare and check a cluster. People run mezzo, which passes those commands on.
package main

import (
	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/cli/account"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/clusteradmin"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/policy"
)

func main() { cli.Main(newRoot()) }

// newRoot returns the commands. mezzo's help has a list of them, in host/cmd/mezzo/delegate.go.
func newRoot() *cobra.Command {
	root, _ := cli.NewRoot(
		newUser, newAudit, newLocal, newCluster, newMaster, newRegistry, newDocument, newIdentity, newAgent,
		newConfig, newDoctor, newTLS, newPlugin, policy.NewCommand, newTeam, newLogLevel, newProfile, newMigrate, newMachineStep,
	)
	return addVariableFlags(root)
}

// newUser is for `mezzo user --recover`. Without that flag, mezzo runs the command itself.
func newUser(o *cli.Options) *cobra.Command { return account.NewUser(o, clusteradmin.DocumentClient) }
