package command

import (
	"context"
	"encoding/json"
	"errors"
	"os"

	"github.com/spf13/cobra"

	schedulers "github.com/mezzo-cluster/mezzo/internal/cluster/team/group"
	"github.com/mezzo-cluster/mezzo/internal/sys/atomicfile"
)

// newScheduler adds the commands that talk to running schedulers to the daemon's command.
func (a *app) newScheduler(daemon Daemon) *cobra.Command {
	c := daemon(a.login, &a.schedulers)
	c.AddCommand(command("members", "List the schedulers", "mezzo job scheduler members", a.members),
		command("backup FILE", "Save all jobs and secrets", "mezzo job scheduler backup jobs.json", a.backup))
	return c
}

// backup replaces the file only when the new one is complete.
func (a *app) backup(ctx context.Context, args []string) error {
	if old, err := os.Lstat(args[0]); err == nil && !old.Mode().IsRegular() {
		return errors.New(args[0] + " isn't a regular file")
	}
	var backup json.RawMessage
	if err := a.client.Get(ctx, "/v1/backup", &backup); err != nil {
		return err
	}
	var parts struct{ Encrypted json.RawMessage }
	_ = json.Unmarshal(backup, &parts) // Get has checked that it's JSON
	err := atomicfile.SaveBackup(args[0], backup)
	if err == nil && parts.Encrypted != nil {
		say("Saved %s. It's encrypted, so keep a copy of encryption_key_file in another place.", args[0])
	} else if err == nil {
		say("Saved %s. It contains the secrets of all teams, unencrypted.", args[0])
	}
	return err
}

func (a *app) members(ctx context.Context, _ []string) error {
	return fetch(ctx, a, "/v1/members", func(all []schedulers.Member) {
		printTable("ADDRESS ROLE PROBLEM", all, func(m schedulers.Member) []any {
			if m.Leaving {
				m.Role += ", leaving"
			}
			return []any{m.Address, m.Role, m.Problem}
		})
	})
}
