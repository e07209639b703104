// Command mezzod is the whole command line: the commands of package cli, the daemons, and the commands that prepare and check
// a cluster. People run mezzo, which passes on to mezzod whatever it can't do itself.
package main

import (
	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/account"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/policy"
)

func main() { cli.Main(newRoot()) }

func newRoot() *cobra.Command {
	return addVariableFlags(cli.NewRoot(
		newPod, account.NewLogin, account.NewLogout, newUser, newStatus, newWait, newAudit,
		newLocal, newCluster, newMaster, newRegistry, newDocument, newIdentity, newAgent,
		newConfig, newFmt, newDoctor, newTLS, newPlugin, policy.NewCommand, newTeam, newLogLevel, newProfile, newMigrate,
	))
}
