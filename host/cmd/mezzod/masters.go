package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/host/client"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/clusteradmin"
	"github.com/mezzo-cluster/mezzo/host/internal/daemon"
	"github.com/mezzo-cluster/mezzo/host/internal/master/registry/raftstore"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

func newMasterList(o *cli.Options) *cobra.Command {
	return &cobra.Command{
		Use: "list", Short: "List the masters and their health", Args: cli.Args(cobra.NoArgs),
		Long:    "Lists the masters, and says how many of them can fail. It also works while there is no leader.",
		Example: "  mezzo master list\n  mezzo master list -o json | jq -e 'all(.healthy)'",
		RunE: o.Connected(func(cmd *cobra.Command, c *client.Client, _ []string) error {
			var members []raftstore.Member
			if err := c.GetJSON(cmd.Context(), nil, "/masters", &members); err != nil {
				return err
			}
			r := cli.Rows{Header: []string{"hostname", "address", "raft", "role", "healthy", "changes", "version", "id"}, Details: 1, Value: members}
			summary, _ := raftstore.Quorum(members)
			for _, m := range members {
				r.Cells = append(r.Cells, []string{m.Hostname, m.HTTP, m.Raft, m.Role, cli.Yes(m.Healthy), fmt.Sprint(m.Applied), m.Version, m.ID})
				for _, p := range m.Problems {
					summary += fmt.Sprintf("\n%s: %s", cmp.Or(m.Raft, m.HTTP), p)
				}
			}
			if err := o.Print(cmd.OutOrStdout(), r); err != nil || o.Output == "json" {
				return err
			}
			_, err := fmt.Fprintf(cmd.OutOrStdout(), "\n%s\n", summary)
			return err
		}),
	}
}

func newMasterJoin(o *cli.Options) *cobra.Command {
	return memberChange(o, "add", "The master has joined.", &cobra.Command{
		Use: "join ADDRESS", Short: "Add a master to the cluster",
		Long: `Adds a master that runs with an empty data_dir. ADDRESS is its raft_listen or raft_advertise. The master first copies the
registry, and then gets a vote. If it is already a member, nothing changes.`,
		Example: "  mezzo master join 10.0.0.3:5053",
	})
}

func newMasterLeave(o *cli.Options) *cobra.Command {
	return memberChange(o, "remove", "The master has left. Stop it, and delete its data_dir.", &cobra.Command{
		Use: "leave MASTER", Short: "Remove a master from the cluster",
		Long: `Removes a master, whether it is running or not. MASTER is its host name, one of its addresses, or its ID. The command
refuses if the remaining masters would have no healthy majority.`,
		Example: "  mezzo master leave master3\n  mezzo master leave --dry-run 10.0.0.3:5053",
	})
}

// memberChange completes a command that explains a change of the members and then makes it.
func memberChange(o *cli.Options, verb, done string, cmd *cobra.Command) *cobra.Command {
	dryRun := cmd.Flags().Bool("dry-run", false, "only check and explain the change")
	cmd.Args = cli.Args(cobra.ExactArgs(1))
	cmd.RunE = o.Connected(func(cmd *cobra.Command, c *client.Client, a []string) error {
		text := cmd.OutOrStdout()
		if o.Output == "json" {
			text = io.Discard
		}
		var plan raftstore.Plan
		path := "/masters/" + cmd.Name() + "?master=" + url.QueryEscape(a[0])
		if err := c.PostJSON(cmd.Context(), nil, path+"&dry_run=true", &plan); err != nil {
			return fmt.Errorf("%s master %s: %w", verb, a[0], err)
		}
		fmt.Fprintln(text, plan.Explanation)
		if plan.Changes && !*dryRun {
			// If the leader changes meanwhile, the next one may find that the master has already left.
			if err := c.PostJSON(cmd.Context(), nil, path, &raftstore.Plan{}); err != nil && !leader.IsStatus(err, http.StatusNotFound) {
				return fmt.Errorf("%s master %s: %w", verb, a[0], err)
			}
			fmt.Fprintln(text, done)
		}
		if o.Output == "json" {
			return o.Print(cmd.OutOrStdout(), cli.Rows{Value: plan})
		}
		return nil
	})
	return cmd
}

// registryOf returns the settings of the registry in a master's configuration.
func registryOf(cmd *cobra.Command, path string) (raftstore.Options, error) {
	conf, err := clusteradmin.LoadMaster(path)
	if err != nil {
		return raftstore.Options{}, err
	}
	if err := daemon.MakeDataDir(conf.DataDir); err != nil {
		return raftstore.Options{}, err
	}
	return daemon.RegistryOptions(conf, slog.New(slog.NewTextHandler(cmd.ErrOrStderr(), nil)))
}

func newMasterInit() *cobra.Command {
	return &cobra.Command{
		Use: "init FILE", Short: "Create a new cluster on its first master", Args: cli.Args(cobra.ExactArgs(1)),
		Long: `Creates an empty registry for a stopped master that has raft_listen. Run it on one master only, and add the others with
'mezzo master join'. If the master already has a registry, nothing changes.`,
		Example: "  mezzo master init /etc/mezzo/master.hcl",
		RunE: func(cmd *cobra.Command, a []string) error {
			o, err := registryOf(cmd, a[0])
			if err != nil {
				return err
			}
			switch err := raftstore.Create(o); {
			case errors.Is(err, raftstore.ErrExists):
				fmt.Fprintf(cmd.OutOrStdout(), "Nothing changed: %v.\n", err)
			case err != nil:
				return err
			default:
				fmt.Fprintln(cmd.OutOrStdout(), "Created a cluster. "+onlyMaster)
			}
			return nil
		},
	}
}

const onlyMaster = "This is its only master: start it, and add others with `mezzo master join`."

func newMasterRecover() *cobra.Command {
	cmd := &cobra.Command{
		Use: "recover FILE", Short: "Continue with one master after the majority is lost", Args: cli.Args(cobra.ExactArgs(1)),
		Long: `Makes a stopped master the only one of its cluster. Use it if most masters are lost for good. Changes that this master
hasn't received are lost; tasks keep running. Without --yes, the command only explains what it would do.
On a machine from 'mezzo cluster init' or 'join', use 'mezzo cluster recover' instead, which also recovers the job scheduler.`,
		Example: "  mezzo master recover /etc/mezzo/master.hcl\n  mezzo master recover --yes /etc/mezzo/master.hcl",
	}
	sure := cmd.Flags().Bool("yes", false, "confirm that the missing masters won't come back")
	cmd.RunE = func(cmd *cobra.Command, a []string) error {
		o, err := registryOf(cmd, a[0])
		if err != nil {
			return err
		}
		_, err = raftstore.Recover(cmd.Context(), o, func(explanation string) error {
			fmt.Fprintln(cmd.OutOrStdout(), explanation)
			if !*sure {
				return errors.New("nothing changed; to continue, pass --yes")
			}
			return nil
		})
		if err == nil {
			fmt.Fprintln(cmd.OutOrStdout(), "Recovered the cluster. "+onlyMaster)
		}
		return err
	}
	return cmd
}
