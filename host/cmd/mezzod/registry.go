package main

import (
	"context"
	"encoding/json"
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
	"github.com/mezzo-cluster/mezzo/internal/sys/atomicfile"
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
		Long: `Saves the registry, including the users, teams and policies. The file contains a secret, so only you can read it. An existing file is
replaced once the new one is complete. Private keys are encrypted with the masters' raft_key_file, and left out if there is none.`,
		Example: "  mezzo registry backup registry.json",
		RunE: func(cmd *cobra.Command, a []string) error {
			data, err := fetchRegistry(cmd.Context(), o)
			if err != nil {
				return err
			}
			if err := saveBackup(a[0], data); err != nil {
				return fmt.Errorf("save backup: %w", err)
			}
			fmt.Fprintf(cmd.OutOrStdout(), "Saved the registry to %s.\n%s", a[0], privateNote(data))
			return nil
		},
	}
}

// privateNote returns a line about the private documents of a backup, or "" if the cluster has none.
func privateNote(data []byte) string {
	var backup struct{ Private registry.PrivateDocuments }
	_ = json.Unmarshal(data, &backup) // a later release may describe them in another way
	switch names := strings.Join(backup.Private.Names, ", "); {
	case names == "":
		return ""
	case len(backup.Private.Sealed) == 0:
		return "These private documents are left out, because the masters have no raft_key_file to encrypt them with: " + names + ".\n"
	default:
		return "These private documents are encrypted, so keep a copy of the masters' raft_key_file in another place: " + names + ".\n"
	}
}

func saveBackup(path string, data []byte) error {
	if info, err := os.Lstat(path); err == nil && !info.Mode().IsRegular() {
		return fmt.Errorf("%s is not a regular file", path)
	}
	return atomicfile.SaveBackup(path, data)
}

// decodeBackup decodes the result of reading a backup.
func decodeBackup(data []byte, err error) (registry.Snapshot, error) {
	if err != nil {
		return registry.Snapshot{}, err
	}
	return registry.DecodeSnapshot(data)
}

func newRegistryShow(o *cli.Options) *cobra.Command {
	return &cobra.Command{
		Use: "show [BACKUP]", Short: "List the entries of the registry or of a backup", Args: cli.Args(cobra.MaximumNArgs(1)),
		Long:    "Lists the agents, drains, maintenance, frameworks, quotas, weights, documents and masters in the registry of the running cluster, or in a backup. It leaves out the masters' secret, and the content of documents.",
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
			hideSecrets(&s)
			if o.Output != "json" {
				fmt.Fprintf(cmd.OutOrStdout(), "The registry as of %s. Release %q and later ones can read it.\n\n", s.Taken.Format(time.RFC3339), s.Release)
			}
			return o.Print(cmd.OutOrStdout(), cli.Rows{Header: []string{"kind", "id", "details"}, Cells: registryCells(s), Value: s})
		},
	}
}

// hideSecrets removes the masters' secret, and the content of the documents, which includes the hashes of the users' secrets.
func hideSecrets(s *registry.Snapshot) {
	s.State.Secret, s.Private.Sealed = nil, nil
	for name, d := range s.State.Documents.All {
		d.Data = nil
		s.State.Documents.All[name] = d
	}
}

func documentCells(s registry.Snapshot) (cells [][]string) {
	for name, d := range s.State.Documents.All {
		cells = append(cells, []string{"document", name, fmt.Sprint("version ", d.Version)})
	}
	for _, name := range s.Private.Names {
		cells = append(cells, []string{"document", name, "private"})
	}
	return cells
}

func registryCells(snapshot registry.Snapshot) [][]string {
	s, cells := snapshot.State, documentCells(snapshot)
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
