package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/url"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/encoding/protojson"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/host/client"
	"github.com/mezzo-cluster/mezzo/host/client/fleet"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/pluginblock"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin"
)

func newPlugin(o *cli.Options) *cobra.Command {
	cmd := &cobra.Command{Use: "plugin", Short: "Create, check, inspect and reload plugins", GroupID: "check"}
	cmd.AddCommand(newPluginNew(o), newPluginList(o), newPluginInspect(o), newPluginVerify(o), newPluginLock(o), newPluginReload(o))
	cmd.AddCommand(newPluginKeygen(o), newPluginPublish(o), newPluginCopy(o))
	cmd.AddCommand(newPluginRollout(o), newPluginRollback(o))
	return cmd
}

func newPluginList(o *cli.Options) *cobra.Command {
	agent := ""
	cmd := &cobra.Command{
		Use: "list", Short: "List plugins and their health", Args: cli.Args(cobra.NoArgs),
		Long:    "Lists the plugins of the leading master, of an agent, or of both the master and all agents. Problems are shown below the table.",
		Example: "  mezzo plugin list\n  mezzo plugin list --agent node1\n  mezzo plugin list --all\n  mezzo plugin list --agent 127.0.0.1:5051 -o json",
	}
	cli.AskAgent(cmd, &agent)
	all := cmd.Flags().Bool("all", false, "also list the plugins of all agents, which are asked through the master")
	return o.Listing(cmd, func(ctx context.Context, c *client.Client, _ []string) (cli.Rows, error) {
		if *all && agent != "" {
			return cli.Rows{}, cli.UsageError{Err: errors.New("use either --all or --agent")}
		}
		at, err := cli.FindAgent(ctx, c, agent)
		if err != nil {
			return cli.Rows{}, err
		}
		var list []plugin.Status
		err = c.GetJSON(ctx, at, "/plugins", &list)
		if err != nil || !*all {
			return pluginRows(list), err
		}
		agents, err := fleet.Survey(ctx, c, fleet.AgentTimeout)
		return allPluginRows(append([]*fleet.Plugins{{Name: "master", Plugins: list}}, agents...)), err
	})
}

func allPluginRows(daemons []*fleet.Plugins) cli.Rows {
	r := pluginRows(nil)
	r.Header, r.Value = append([]string{"daemon"}, r.Header...), daemons
	for _, d := range daemons {
		own := pluginRows(d.Plugins)
		for _, cells := range own.Cells {
			r.Cells = append(r.Cells, append([]string{d.Name}, cells...))
		}
		if d.Err != nil {
			own.Notes = []string{"\nplugins unknown: " + d.Error}
		}
		for _, note := range own.Notes {
			r.Notes = append(r.Notes, "\n"+cli.Escape(d.Name)+": "+strings.TrimPrefix(note, "\n"))
		}
	}
	return r
}

func pluginRows(list []plugin.Status) cli.Rows {
	r := cli.Rows{
		Header:  []string{"kind", "name", "version", "state", "uptime", "restarts", "calls", "p99", "mem (MiB)", "pid", "p50"},
		Details: 2, Empty: "This daemon has no plugins.", Value: list,
	}
	for _, p := range list {
		calls, p50, p99 := busiest(p)
		r.Cells = append(r.Cells, []string{
			p.Kind, p.Name, p.Version, string(p.State), cli.Age(p.Started), fmt.Sprint(p.Restarts), calls, p99,
			fmt.Sprint(p.Memory >> 20), fmt.Sprint(p.PID), p50,
		})
		for _, text := range problems(p) {
			r.Notes = append(r.Notes, fmt.Sprintf("\n%s %q: %s", p.Kind, p.Name, text))
		}
	}
	return r
}

// problems returns a plugin's error. If it has none, problems returns its warnings and why it last restarted; the log
// has the plugin's output from before the restart.
func problems(p plugin.Status) []string {
	if p.Error != "" {
		return []string{p.Error}
	}
	var all []string
	if p.Problem != "" {
		all = append(all, p.Problem)
	}
	if p.Refused != "" {
		all = append(all, "the program or configuration on disk was refused; the last good one runs until the daemon restarts: "+p.Refused)
	}
	for _, w := range p.Warnings {
		all = append(all, "warning: "+w)
	}
	if p.LastError != "" {
		all = append(all, "restarted: "+strings.TrimSuffix(cli.FirstLine(p.LastError), "; it printed:"))
	}
	return all
}

// busiest returns the number of all calls to a plugin, and the latencies of its most frequent call.
func busiest(p plugin.Status) (calls, p50, p99 string) {
	var sum, most uint64
	p50, p99 = "-", "-"
	for _, c := range p.RPCs {
		sum += c.Count
		if c.Count > most {
			most, p50, p99 = c.Count, c.P50.Round(time.Microsecond).String(), c.P99.Round(time.Microsecond).String()
		}
	}
	return fmt.Sprint(sum), p50, p99
}

func newPluginInspect(o *cli.Options) *cobra.Command {
	plain := false
	cmd := &cobra.Command{
		Use: "inspect BINARY", Short: "Print a plugin's version, services and config block", Args: cli.Args(cobra.ExactArgs(1)),
		Long:    "Starts a plugin without a cluster and prints a documented plugin block for it, ready to copy into a configuration.",
		Example: "  mezzo plugin inspect bin/allocator-drf",
		RunE: func(cmd *cobra.Command, a []string) error {
			binary, err := filepath.Abs(a[0])
			if err != nil {
				return err
			}
			d, err := plugin.Inspect(cmd.Context(), plugin.Options{Logger: slog.New(slog.DiscardHandler)}, plugin.Spec{Binary: binary, Name: a[0], Plain: plain})
			if err != nil {
				return err
			}
			if o.Output == "json" {
				schema, err := protojson.MarshalOptions{UseProtoNames: true}.Marshal(d.Schema)
				if err != nil {
					return fmt.Errorf("encode the schema: %w", err)
				}
				return o.Print(cmd.OutOrStdout(), cli.Rows{Value: described{d, schema}})
			}
			_, err = io.WriteString(cmd.OutOrStdout(), describe(d))
			return err
		},
	}
	tlsFlag(cmd, &plain)
	return cmd
}

// described is the output of `mezzo plugin inspect -o json`. The schema has the same format as in the lock file.
type described struct {
	*plugin.Description
	Schema json.RawMessage `json:"schema"`
}

// describe returns a plugin's description as HCL with comments.
func describe(d *plugin.Description) string {
	var b strings.Builder
	fmt.Fprintf(&b, "# %s %s: %s\n", d.Name, d.Version, strings.Join(d.Kinds, ", "))
	if d.Doc != "" {
		fmt.Fprintf(&b, "# %s\n", d.Doc)
	}
	fmt.Fprintf(&b, "# serves       %s\n", strings.Join(d.Services, ", "))
	if len(d.Capabilities) > 0 {
		fmt.Fprintf(&b, "# capabilities %s\n", strings.Join(d.Capabilities, ", "))
	}
	fmt.Fprintf(&b, "# sha256       %s\n\n", d.SHA256)
	for _, kind := range d.Kinds {
		b.WriteString(pluginblock.Describe(kind, d.Name, d.Schema))
	}
	return b.String()
}

func newPluginReload(o *cli.Options) *cobra.Command {
	agent := ""
	cmd := &cobra.Command{
		Use: "reload KIND NAME", Short: "Restart a plugin with its current program and configuration", Args: cli.Args(cobra.ExactArgs(2)),
		Long: `Makes the master, or an agent, read its configuration file again and restart one plugin with it. The new process starts next
to the old one and takes over when it is ready. If it fails, the old process continues, and the command shows the reason.
If that process crashes later, the daemon restarts it with the last program and configuration that worked.
Tasks aren't affected, but a reload or crash of their runtime, such as isolator linux, ends 'mezzo exec' sessions.`,
		Example: "  mezzo plugin reload allocator drf\n  mezzo plugin reload --agent node1 isolator cgroups",
		RunE: o.Connected(func(cmd *cobra.Command, c *client.Client, a []string) error {
			at, err := cli.FindAgent(cmd.Context(), c, agent)
			if err != nil {
				return err
			}
			q := url.Values{"kind": {a[0]}, "name": {a[1]}}
			var now plugin.Status
			if err := c.PostJSON(cmd.Context(), at, "/plugins/reload?"+q.Encode(), &now); err != nil {
				return err
			}
			for _, w := range now.Warnings {
				fmt.Fprintln(cmd.ErrOrStderr(), "warning:", w)
			}
			if o.Output == "json" {
				return o.Print(cmd.OutOrStdout(), cli.Rows{Value: now})
			}
			_, err = fmt.Fprintf(cmd.OutOrStdout(), "Reloaded %s %q.\n", a[0], a[1])
			return err
		}),
	}
	cli.AskAgent(cmd, &agent)
	return cmd
}
