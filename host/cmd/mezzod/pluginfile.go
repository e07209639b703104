package main

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/rollout"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

// fileTimeout is the least time that a machine gets to check or use the edited file, which includes downloading the plugin.
const fileTimeout = 2 * time.Minute

// fileEdit is what a rollout or rollback does to a plugin whose version is in the cluster's file.
type fileEdit struct {
	choose  func(rollout.Stored, rollout.Plugin) (rollout.Change, error)
	message string
}

// isInFile reports whether the cluster's file sets the plugin's version. Whoever may not read the file can't change it either.
func (r *pluginRollout) isInFile(ctx context.Context) (bool, error) {
	stored, err := rollout.Read(ctx, r.client)
	if leader.IsStatus(err, http.StatusForbidden) {
		return false, nil
	}
	return stored.Has(r.plugin()), err
}

func (r *pluginRollout) plugin() rollout.Plugin { return rollout.Plugin{Kind: r.kind, Name: r.name} }

// editFile rolls out the cluster's file with another version of the plugin, like `mezzo cluster apply --yes`.
func (r *pluginRollout) editFile(ctx context.Context, edit fileEdit) error {
	driver, err := rollout.Begin(ctx, r.client, r.pace, r.progress)
	if err != nil {
		return err
	}
	defer driver.Close(ctx)
	plan, err := driver.Plan(ctx, func(s rollout.Stored) (rollout.Change, error) { return edit.choose(s, r.plugin()) })
	if err != nil {
		return err
	}
	if !plan.Pending() {
		r.say("The cluster's file needs no change.")
		return nil
	}
	plan.Show(r.progress)
	if err := driver.Run(ctx, plan, fmt.Sprintf("%s %q: %s", r.kind, r.name, edit.message)); err != nil {
		return err
	}
	r.say("The cluster's file has revision %d. Update your copy with `mezzo cluster export`.", plan.Revision)
	return nil
}
