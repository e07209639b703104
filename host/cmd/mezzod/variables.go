package main

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/internal/encoding/hclfile"
)

// configured lists the commands that take a configuration file as an argument.
var configured = []string{
	"local", "master", "master init", "master recover", "agent", "registry restore", "config validate", "config show", "doctor", "tls token", "plugin lock",
}

// addVariableFlags adds --var and --var-file to each command that reads a configuration, from an argument or from --config.
func addVariableFlags(c *cobra.Command) *cobra.Command {
	if run := c.RunE; run != nil && (c.Flag("config") != nil || slices.Contains(configured, strings.TrimPrefix(c.CommandPath(), "mezzo "))) {
		var in hclfile.Inputs
		in.AddFlags(c.Flags())
		c.RunE = func(cmd *cobra.Command, args []string) error {
			if err := in.Export(); err != nil {
				return err
			}
			return run(cmd, args)
		}
	}
	for _, sub := range c.Commands() {
		addVariableFlags(sub)
	}
	return c
}
