package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"github.com/mezzo-cluster/mezzo/host/client"
	"github.com/mezzo-cluster/mezzo/internal/cmdline"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/master"
)

// listVolumesTimeout keeps an unresponsive agent from holding up the whole list.
const listVolumesTimeout = 20 * time.Second

// localVolumeLine is a volume in the output of `mezzo volumes local -o json`.
type localVolumeLine struct {
	Hostname string `json:"hostname"`
	Agent    string `json:"agent_id"`
	client.LocalVolume
}

func newLocalVolumes(o *Options) *cobra.Command {
	cmd := &cobra.Command{
		Use: "local [AGENT]", Short: "List, grow and delete local volumes", Args: Args(cobra.MaximumNArgs(1)),
		Long:    "Lists the volumes that agents keep on their disks for tasks, as in 'mezzo run --volume data:data'.",
		Example: "  mezzo volumes local\n  mezzo volumes local db-1.example -o json",
	}
	cmd.AddCommand(newLocalVolumesGrow(o), newLocalVolumesDelete(o))
	return o.Listing(cmd, func(ctx context.Context, c *client.Client, names []string) (Rows, error) {
		return localVolumeRows(ctx, c, names, cmd.ErrOrStderr())
	})
}

// localVolumeRows lists the agents' local volumes. Agents that don't answer are reported on stderr.
func localVolumeRows(ctx context.Context, c *client.Client, names []string, stderr io.Writer) (Rows, error) {
	agents, err := c.Agents(ctx)
	if err == nil && len(names) > 0 {
		agents = append(agents[:0], nil)
		agents[0], err = c.FindAgent(ctx, names[0])
	}
	if err != nil {
		return Rows{}, err
	}
	found, failures := make([][]localVolumeLine, len(agents)), make([]error, len(agents))
	var asking errgroup.Group
	asking.SetLimit(topAgents)
	for i, a := range agents {
		asking.Go(func() error {
			found[i], failures[i] = localVolumesOf(ctx, c, a)
			return nil
		})
	}
	_ = asking.Wait()
	lines := append([]localVolumeLine{}, slices.Concat(found...)...)
	slices.SortFunc(lines, func(a, b localVolumeLine) int {
		return cmp.Or(cmp.Compare(a.Hostname, b.Hostname), cmp.Compare(a.Agent, b.Agent), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Driver, b.Driver))
	})
	r := Rows{
		Header: []string{"agent", "name", "size", "used", "in use", "driver", "agent id"}, Details: 2,
		Empty: "There are no local volumes that you may see.", Value: lines,
	}
	for _, l := range lines {
		size, used := "no limit", "-"
		if l.SizeBytes > 0 {
			size, used = binarySize(l.SizeBytes), binarySize(l.UsedBytes)
		}
		r.Cells = append(r.Cells, []string{l.Hostname, l.Name, size, used, Yes(l.InUse), l.Driver, l.Agent})
	}
	for _, err := range failures {
		if err != nil {
			r.Failed, r.Empty = true, ""
			fmt.Fprintln(stderr, Escape("mezzo: "+err.Error()))
		}
	}
	return r, nil
}

func localVolumesOf(ctx context.Context, c *client.Client, a *master.Response_GetAgents_Agent) (lines []localVolumeLine, _ error) {
	ctx, cancel := context.WithTimeout(ctx, listVolumesTimeout)
	defer cancel()
	host, id := a.GetAgentInfo().GetHostname(), a.GetAgentInfo().GetId().GetValue()
	volumes, err := c.LocalVolumes(ctx, &client.Agent{ID: id})
	if err != nil {
		return nil, fmt.Errorf("list the volumes of %s: %w", host, err)
	}
	for _, v := range volumes {
		lines = append(lines, localVolumeLine{host, id, v})
	}
	return lines, nil
}

// binarySize formats a number of bytes, as in 1.5GiB.
func binarySize(bytes uint64) string {
	n, units := float64(bytes), []string{"B", "KiB", "MiB", "GiB", "TiB"}
	for n >= 1024 && len(units) > 1 {
		n, units = n/1024, units[1:]
	}
	return strings.TrimSuffix(strconv.FormatFloat(n, 'f', 1, 64), ".0") + units[0]
}

// changeLocalVolume sets up a command whose first two arguments are an agent and a volume. The change function makes
// the change, and returns a description of it to print.
func (o *Options) changeLocalVolume(cmd *cobra.Command, change func(c *client.Client, at *client.Agent, driver string, args []string) (string, error)) {
	driver := cmd.Flags().String("driver", "local", "`DRIVER` of the volume")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		return o.onAgent(cmd, args[0], func(c *client.Client, a *master.Response_GetAgents_Agent) error {
			host, id := a.GetAgentInfo().GetHostname(), a.GetAgentInfo().GetId().GetValue()
			done, err := change(c, &client.Agent{ID: id}, *driver, args)
			if err != nil {
				return fmt.Errorf("%s volume %s on %s: %w", cmd.Name(), args[1], host, err)
			}
			if o.Output == "json" {
				return cmdline.PrintJSON(cmd.OutOrStdout(), map[string]string{"hostname": host, "agent_id": id, "driver": *driver, "name": args[1], "result": done})
			}
			fmt.Fprintln(cmd.OutOrStdout(), Escape(host+": volume "+args[1]+" "+done))
			return nil
		})
	}
}

func newLocalVolumesGrow(o *Options) *cobra.Command {
	cmd := &cobra.Command{
		Use: "grow AGENT NAME SIZE", Short: "Make a local volume larger", Args: Args(cobra.ExactArgs(3)),
		Long:    "Gives a local volume a new size, such as 20GB or 512MiB, and keeps its data. Volumes can't shrink.",
		Example: "  mezzo volumes local grow db-1.example orders 20GiB",
	}
	o.changeLocalVolume(cmd, func(c *client.Client, at *client.Agent, driver string, args []string) (string, error) {
		if _, err := sdk.ParseBytes(args[2]); err != nil {
			return "", UsageError{err}
		}
		return "grown to " + args[2], c.GrowLocalVolume(cmd.Context(), at, driver, args[1], args[2])
	})
	return cmd
}

func newLocalVolumesDelete(o *Options) *cobra.Command {
	cmd := &cobra.Command{
		Use: "delete AGENT NAME", Short: "Delete a local volume and its data", Args: Args(cobra.ExactArgs(2)),
		Long:    "Deletes a local volume's data for good. No task may be using it.",
		Example: "  mezzo volumes local delete db-1.example orders --yes",
	}
	sure := cmd.Flags().Bool("yes", false, "confirm that the data is to be deleted")
	o.changeLocalVolume(cmd, func(c *client.Client, at *client.Agent, driver string, args []string) (string, error) {
		if !*sure {
			return "", errors.New("this deletes its data for good: add --yes to do it")
		}
		return "deleted", c.DeleteLocalVolume(cmd.Context(), at, driver, args[1])
	})
	return cmd
}
