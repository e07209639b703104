package main

import "github.com/spf13/cobra"

func newImage(_ *app) *cobra.Command {
	return group("image", "Manage the team's container images")
}
