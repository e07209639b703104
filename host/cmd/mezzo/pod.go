package main

import (
	"errors"

	"github.com/hashicorp/hcl/v2/gohcl"
	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/internal/encoding/hclfile"
)

func newPod(o *cli.Options) *cobra.Command { return cli.NewPod(o, decodePod) }

func decodePod(path string, text []byte, into any) error {
	body, problems := hclfile.Parse(path, text)
	if !problems.HasErrors() {
		problems = gohcl.DecodeBody(body, nil, into)
	}
	return errors.Join(problems.Errs()...)
}
