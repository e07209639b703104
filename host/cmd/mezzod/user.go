package main

import (
	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/account"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/clusteradmin"
)

func newUser(o *cli.Options) *cobra.Command {
	return forAdministrators(account.NewUser(o, clusteradmin.DocumentClient))
}
