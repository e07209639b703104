package main

import (
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/cli/scaffold"
	"github.com/mezzo-cluster/mezzo/internal/version"
)

const newHelp = `Writes a small, working plugin to start from: a Go module with tests, a README, and a configuration to try it with. Its
logic is in main.go; replace it with yours.

The new allocator offers the fullest agents first. The authorizer gives full access to a list of
principals. The isolator sets environment variables. The volume plugin keeps each volume in its own
folder. The logger copies output to a folder. The hook adds labels and a variable. The secret plugin
and the authenticator take their secrets and tokens from their configuration. The oversubscription
plugin lends a fixed share of the agent.

NAME can have lower-case letters, digits and dashes. The program is called KIND-NAME, and daemons look for it under that name
in plugin_dir.

The module uses the SDK of this release, which Go downloads. To use a copy instead, pass its folder as --sdk: sdk in a
checkout, or /usr/share/mezzo/sdk from a package.`

func newPluginNew(o *cli.Options) *cobra.Command {
	s := scaffold.Options{Version: version.SDK()}
	cmd := &cobra.Command{
		Use: "new KIND NAME", Short: "Create a plugin to start from", Args: cli.Args(cobra.ExactArgs(2)), Long: newHelp,
		Example: `  mezzo plugin new allocator mine
  mezzo plugin new isolator proxy --module github.com/acme/isolator-proxy --dir ~/src/isolator-proxy
  mezzo plugin new authorizer team --sdk ~/src/mezzo/sdk`,
		ValidArgsFunction: func(_ *cobra.Command, a []string, _ string) ([]string, cobra.ShellCompDirective) {
			if len(a) == 0 {
				return scaffold.Kinds(), cobra.ShellCompDirectiveNoFileComp
			}
			return nil, cobra.ShellCompDirectiveNoFileComp
		},
		RunE: func(cmd *cobra.Command, a []string) error {
			s.Kind, s.Name = a[0], a[1]
			p, err := scaffold.New(s)
			if err != nil {
				return err
			}
			if !p.Local {
				if err := p.Fetch(cmd.Context()); err != nil {
					cmd.PrintErrf("mezzo: warning: %v\n\n", err)
				}
			}
			if o.Output == "json" {
				return o.Print(cmd.OutOrStdout(), cli.Rows{Value: p})
			}
			return printNew(cmd.OutOrStdout(), p)
		},
	}
	cmd.Flags().StringVar(&s.Dir, "dir", "", "`FOLDER` to create, or an empty one (default KIND-NAME)")
	cmd.Flags().StringVar(&s.Module, "module", "", "`PATH` of the Go module (default example.com/KIND-NAME)")
	cmd.Flags().StringVar(&s.SDK, "sdk", "", "`FOLDER` with the SDK's source, to use instead of a released SDK")
	return cmd
}

// printNew lists the new files and the next steps.
func printNew(w io.Writer, p *scaffold.Plugin) error {
	var b strings.Builder
	fmt.Fprintf(&b, "Created the %s plugin %q (Go module %s):\n\n", p.Kind, p.Name, p.Module)
	for _, f := range p.Files {
		fmt.Fprintf(&b, "  %s\n", filepath.Join(p.Dir, f))
	}
	fmt.Fprintf(&b, "\nTo build it, test it, and run a cluster with it on this machine:\n\n  cd %s\n", p.Dir)
	if !slices.Contains(p.Files, "go.sum") {
		b.WriteString("  go mod tidy\n")
	}
	fmt.Fprintf(&b, "  go build -o bin/%[1]s .\n  go test ./...\n  mezzo plugin verify --config local.hcl bin/%[1]s\n  mezzo local local.hcl\n", p.Program)
	_, err := io.WriteString(w, b.String())
	return err
}
