package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/host/internal/master/quota"
	"github.com/mezzo-cluster/mezzo/host/internal/master/registry"
	"github.com/mezzo-cluster/mezzo/host/internal/master/registry/raftstore"
	"github.com/mezzo-cluster/mezzo/internal/sys/durable"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

func newRegistry(o *cli.Options) *cobra.Command {
	cmd := &cobra.Command{Use: "registry", Short: "Back up, restore and show what the masters store", GroupID: cli.DaemonGroup}
	cmd.AddCommand(newRegistryBackup(o), newRegistryRestore(), newRegistryShow(o))
	return cmd
}

// fetchRegistry returns the leader's registry as it was sent, with fields that this release doesn't know.
func fetchRegistry(ctx context.Context, o *cli.Options) (data json.RawMessage, _ error) {
	c, err := o.Client()
	if err != nil {
		return nil, err
	}
	defer c.Close()
	err = c.PostJSON(ctx, nil, "/registry/backup", &data)
	return data, err
}

func newRegistryBackup(o *cli.Options) *cobra.Command {
	return &cobra.Command{
		Use: "backup BACKUP", Short: "Save the registry of a running cluster to a file", Args: cli.Args(cobra.ExactArgs(1)),
		Long:    "Saves the registry. The file contains a secret, so only you can read it. An existing file is replaced once the new one is complete.",
		Example: "  mezzo registry backup registry.json",
		RunE: func(cmd *cobra.Command, a []string) error {
			data, err := fetchRegistry(cmd.Context(), o)
			if err != nil {
				return err
			}
			if err := saveBackup(a[0], data); err != nil {
				return fmt.Errorf("save backup: %w", err)
			}
			fmt.Fprintf(cmd.OutOrStdout(), "Saved the registry to %s.\n", a[0])
			return nil
		},
	}
}

func saveBackup(path string, data []byte) error {
	if info, err := os.Lstat(path); err == nil && !info.Mode().IsRegular() {
		return fmt.Errorf("%s is not a regular file", path)
	}
	return durable.SaveBackup(path, data)
}

// decodeBackup decodes the result of reading a backup.
func decodeBackup(data []byte, err error) (registry.Snapshot, error) {
	if err != nil {
		return registry.Snapshot{}, err
	}
	return registry.DecodeSnapshot(data)
}

func newRegistryRestore() *cobra.Command {
	return &cobra.Command{
		Use: "restore FILE BACKUP", Short: "Create a cluster from a backup", Args: cli.Args(cobra.ExactArgs(2)),
		Long: `Fills the empty data_dir of a stopped master from a backup. FILE is the master's configuration. The master becomes the only
one of a new cluster, so stop all others first. They can join it with an empty data_dir.`,
		Example: "  mezzo registry restore /etc/mezzo/master.hcl registry.json",
		RunE: func(cmd *cobra.Command, a []string) error {
			o, err := registryOf(cmd, a[0])
			if err != nil {
				return err
			}
			backup, err := decodeBackup(os.ReadFile(a[1]))
			if err != nil {
				return fmt.Errorf("read backup %s: %w", a[1], err)
			}
			if err := raftstore.Restore(o, backup); errors.Is(err, raftstore.ErrExists) {
				return fmt.Errorf("%w; to replace it, move that folder away first", err)
			} else if err != nil {
				return err
			}
			fmt.Fprintf(cmd.OutOrStdout(), "Restored the cluster as of %s.\n%s\n", backup.Taken.Format(time.RFC3339), onlyMaster)
			return nil
		},
	}
}

func newRegistryShow(o *cli.Options) *cobra.Command {
	return &cobra.Command{
		Use: "show [BACKUP]", Short: "List the entries of the registry or of a backup", Args: cli.Args(cobra.MaximumNArgs(1)),
		Long:    "Lists the agents, drains, maintenance, frameworks, quotas, weights and masters in the registry of the running cluster, or in a backup. It leaves out the masters' secret.",
		Example: "  mezzo registry show\n  mezzo registry show registry.json -o json",
		RunE: func(cmd *cobra.Command, a []string) (err error) {
			var s registry.Snapshot
			if len(a) == 0 {
				s, err = decodeBackup(fetchRegistry(cmd.Context(), o))
			} else {
				s, err = decodeBackup(os.ReadFile(a[0]))
			}
			if err != nil {
				return err
			}
			s.State.Secret = nil
			if o.Output != "json" {
				fmt.Fprintf(cmd.OutOrStdout(), "The registry as of %s. Release %q and later ones can read it.\n\n", s.Taken.Format(time.RFC3339), s.Release)
			}
			return o.Print(cmd.OutOrStdout(), cli.Rows{Header: []string{"kind", "id", "details"}, Cells: registryCells(s.State), Value: s})
		},
	}
}

func registryCells(s *registry.State) (cells [][]string) {
	for id, a := range s.Agents {
		info := &mesos.AgentInfo{}
		_ = proto.Unmarshal(a.Info, info) // at worst, the host name is missing
		cells = append(cells, []string{"agent", id, info.GetHostname()})
	}
	for id, at := range s.Unreachable {
		cells = append(cells, []string{"agent", id, "unreachable since " + at.Format(time.RFC3339)})
	}
	for id, at := range s.Gone {
		cells = append(cells, []string{"agent", id, "gone since " + at.Format(time.RFC3339)})
	}
	for id, f := range s.Frameworks {
		text := fmt.Sprintf("principal %q, failover timeout %s", f.Principal, f.FailoverTimeout)
		if f.Deadline != 0 {
			text = fmt.Sprintf("principal %q, must be back by %s", f.Principal, time.UnixMilli(f.Deadline).UTC().Format(time.RFC3339))
		}
		cells = append(cells, []string{"framework", id, text})
	}
	for role, q := range s.Quotas {
		cells = append(cells, []string{"quota", role, fmt.Sprintf("guarantees {%s}, limits {%s}", quota.Text(q.Guarantees), quota.Text(q.Limits))})
	}
	for role, weight := range s.Weights {
		cells = append(cells, []string{"weight", role, fmt.Sprint(weight)})
	}
	for id, m := range s.Members {
		cells = append(cells, []string{"master", id, m.Hostname + " at " + m.HTTP})
	}
	cells = append(cells, maintenanceCells(s)...)
	slices.SortFunc(cells, slices.Compare)
	return cells
}

func maintenanceCells(s *registry.State) (cells [][]string) {
	for id, d := range s.Deactivated {
		text := "deactivated"
		switch {
		case d.Drain == nil:
		case d.Drain.Done:
			text = "drained"
		default:
			text = "draining since " + d.Drain.Started.UTC().Format(time.RFC3339)
		}
		cells = append(cells, []string{"agent", id, text})
	}
	for key, m := range s.Machines {
		text := "maintenance at " + time.Unix(0, m.Start).UTC().Format(time.RFC3339)
		if m.Down {
			text = "down for maintenance"
		}
		cells = append(cells, []string{"machine", strings.TrimSpace(key), text})
	}
	return cells
}
