// Command mezzo is the command line, and the only program that the members of a team need. It passes the daemons, and the commands
// that prepare and check a cluster, on to mezzod and mezzo-jobs.
package main

import (
	"os"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/cli/account"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/command"
	"github.com/mezzo-cluster/mezzo/host/client"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzo/status"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
)

func main() {
	if len(os.Args) < 2 || os.Args[1] != "exec" { // exec doesn't need the protobuf codecs
		go client.Prepare()
	}
	cli.Main(newRoot())
}

func newRoot() *cobra.Command {
	commands := append(cli.Commands(), account.NewLogin, account.NewLogout, newUser, status.NewCommand, newWait, newFmt)
	for _, d := range delegated {
		commands = append(commands, func(*cli.Options) *cobra.Command {
			return delegate(&cobra.Command{Use: d.name, Short: d.short, GroupID: d.group}, d.run)
		})
	}
	root, o := cli.NewRoot(commands...)
	o.Jobs = func(address, team string) (cli.JobScheduler, error) {
		return command.NewSession(o.Login, o.Logins, address, team)
	}
	return root
}

func newUser(o *cli.Options) *cobra.Command {
	return account.NewUser(o, func(_ *cli.Options, cmd *cobra.Command) func() (replica.Client, error) {
		recoverFile := cli.AddRecoverFlag(cmd)
		return func() (replica.Client, error) {
			if *recoverFile != "" { // only mezzod can read a master's configuration
				runMezzod()
			}
			c, err := o.Client()
			if err != nil {
				return replica.Client{}, err
			}
			return replica.Client{Masters: c.Client}, nil
		}
	})
}
