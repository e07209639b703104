package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/clusteradmin"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/machine"
	"github.com/mezzo-cluster/mezzo/host/internal/config"
	"github.com/mezzo-cluster/mezzo/host/internal/daemon"
	"github.com/mezzo-cluster/mezzo/host/internal/master/registry"
	"github.com/mezzo-cluster/mezzo/host/internal/master/registry/peer"
	"github.com/mezzo-cluster/mezzo/host/internal/master/registry/raftstore"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/sdk/document"
)

type restoreFlags struct {
	compare             string
	yes, withoutPrivate bool
}

func newRegistryRestore() *cobra.Command {
	var flags restoreFlags
	cmd := &cobra.Command{
		Use: "restore FILE BACKUP", Short: "Create a cluster from a backup", Args: cli.Args(cobra.ExactArgs(2)),
		Long: `Fills the empty data_dir of a stopped master from a backup. FILE is the master's configuration. BACKUP is from 'mezzo registry backup'
or 'mezzo cluster backup'. The master becomes the only one of a new cluster, so stop all others first. They can join it with an empty data_dir.

Users, teams and policies go back to what they were at the time of the backup. The command compares them with those in the master's
data_dir, or in the folder that --compare names. If they differ, it lists the differences, and continues only with --yes.`,
		Example: "  mezzo registry restore /etc/mezzo/master.hcl registry.json\n" +
			"  mezzo registry restore --compare /var/lib/mezzo/master.old /etc/mezzo/master.hcl registry.json",
		RunE: func(cmd *cobra.Command, a []string) error { return flags.restore(cmd, a[0], a[1]) },
	}
	cmd.Flags().StringVar(&flags.compare, "compare", "", "compare the backup with this `FOLDER`, a master's data_dir that you have moved away")
	cmd.Flags().BoolVar(&flags.yes, "yes", false, "confirm that users, teams and policies go back")
	cmd.Flags().BoolVar(&flags.withoutPrivate, "without-private", false, "skip the backup's private documents, because their key is lost")
	return cmd
}

func (f restoreFlags) restore(cmd *cobra.Command, file, path string) error {
	out, log := cmd.OutOrStdout(), slog.New(slog.NewTextHandler(cmd.ErrOrStderr(), nil))
	conf, err := clusteradmin.LoadMaster(file)
	if err != nil {
		return err
	}
	if _, err := os.Stat(conf.DataDir); err == nil { // don't create a missing data_dir yet, since the restore may be refused
		if err := daemon.MakeDataDir(conf.DataDir); err != nil { // checks the folder's owner before anything is read
			return err
		}
	}
	options, err := daemon.RegistryOptions(conf, nil)
	if err != nil {
		return err
	}
	backup, err := machine.ReadRegistry(path, options.Key)
	if err != nil {
		return fmt.Errorf("read backup %s: %w", path, err)
	}
	current, err := f.currentDocuments(conf)
	if err != nil {
		return err
	}
	if err := f.addPrivate(out, options.Key, backup, current); err != nil {
		return err
	}
	keepSchedulers(&backup.State.Documents, current)
	if err := f.confirm(out, current, backup.State.Documents.List()); err != nil {
		return err
	}
	if err := machine.Equip(file, backup); err != nil {
		return err
	}
	backup.State.Documents.SkipVersions(time.Now())
	if err := createRegistry(conf, log, backup); errors.Is(err, raftstore.ErrExists) {
		return fmt.Errorf("%w; to replace it, move that folder away first", err)
	} else if err != nil {
		return err
	}
	fmt.Fprintf(out, "Restored the cluster as of %s.\n%s\n", backup.Taken.Format(time.RFC3339), onlyMaster)
	return nil
}

// currentDocuments returns the master's last local copy of the shared documents.
func (f restoreFlags) currentDocuments(conf *config.Master) ([]document.Document, error) {
	if f.compare != "" {
		if _, err := os.ReadDir(f.compare); err != nil {
			return nil, fmt.Errorf("--compare: %w", err)
		}
	}
	copied, err := replica.Open(daemon.DocumentDir(cmp.Or(f.compare, conf.DataDir)))
	if err != nil {
		return nil, err
	}
	return copied.All(), nil
}

// addPrivate puts the private documents back into a backup's state. If the backup can't provide them, this machine's copies are used.
func (f restoreFlags) addPrivate(out io.Writer, key *peer.Key, backup registry.Snapshot, current []document.Document) (err error) {
	available, sealed := current, len(backup.Private.Sealed) > 0 && !f.withoutPrivate
	if sealed {
		if available, err = unseal(key, backup.Private.Sealed); err != nil {
			return fmt.Errorf("decrypt the backup's private documents: %w; add the key that the masters had then as a line of raft_key_file, "+
				"or pass --without-private", err)
		}
	}
	all := &backup.State.Documents.All
	if *all == nil && len(backup.Private.Names) > 0 {
		*all = map[string]document.Document{}
	}
	for _, name := range backup.Private.Names {
		i := slices.IndexFunc(available, func(d document.Document) bool { return d.Key.String() == name })
		if i < 0 {
			fmt.Fprintf(out, "The private document %s can't be restored, and this machine has no copy of it.\n", name)
			continue
		}
		if (*all)[name] = available[i]; !sealed {
			fmt.Fprintf(out, "The private document %s can't be restored, so it stays as it is on this machine.\n", name)
		}
	}
	return nil
}

// keepSchedulers replaces the backup's list of job schedulers with the current list, if there is one. A restore doesn't
// revert the schedulers' Raft group, so the old list would evict the members that joined after the backup.
func keepSchedulers(restored *registry.Documents, current []document.Document) {
	at := slices.IndexFunc(current, func(d document.Document) bool { return d.Key == replica.Schedulers })
	if _, listed := restored.All[replica.Schedulers.String()]; listed && at >= 0 {
		restored.All[replica.Schedulers.String()] = current[at]
	}
}

func unseal(key *peer.Key, sealed []byte) (private []document.Document, err error) {
	if key == nil {
		return nil, errors.New("the master has no raft_key_file")
	}
	data, err := key.Unseal(sealed)
	if err != nil {
		return nil, err
	}
	err = json.Unmarshal(data, &private)
	return private, err
}

// confirm prints the changes that the restore would revert. If there are any, it returns an error unless --yes was passed.
func (f restoreFlags) confirm(out io.Writer, current, restored []document.Document) error {
	if len(current) == 0 {
		if len(restored) > 0 {
			fmt.Fprintln(out, "There is nothing to compare the backup with. Users, teams and policies go back to what they were then,\n"+
				"so users who were removed since can sign in again. Check `mezzo user list` afterward.")
		}
		return nil
	}
	lines := reverted(current, restored)
	if len(lines) == 0 {
		return nil
	}
	fmt.Fprintf(out, "The restore reverts these changes:\n  %s\n", strings.Join(lines, "\n  "))
	if !f.yes {
		return errors.New("nothing changed; to continue, pass --yes")
	}
	return nil
}
