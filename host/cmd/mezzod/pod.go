package main

import (
	"errors"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/gohcl"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/cli"
)

func newPod(o *cli.Options) *cobra.Command { return cli.NewPod(o, decodePod) }

func decodePod(path string, text []byte, into any) error {
	file, problems := hclsyntax.ParseConfig(text, path, hcl.InitialPos)
	if !problems.HasErrors() {
		problems = gohcl.DecodeBody(file.Body, nil, into)
	}
	return errors.Join(problems.Errs()...)
}
