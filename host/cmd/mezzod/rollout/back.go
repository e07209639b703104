package rollout

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/internal/cluster/clusterfile"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/internal/encoding/display"
)

// maxReason is the most bytes of an error that the history keeps.
const maxReason = 1000

// putBack moves all machines to the current revision, also those that an interrupted command has changed.
func (r *run) putBack(ctx context.Context, cause error) error {
	current := r.before.Document.Current.Number
	var failures []error
	release := func(ctx context.Context, batch []*Machine) error {
		r.Say("Putting %s back to revision %d.", ListOf(batch), current)
		if err := r.edit(ctx, r.note("take back"), func(s *Stored) { unassign(&s.Document, idsOf(batch)) }); err != nil {
			return err
		}
		failures = append(failures, r.awaitReports(ctx, r.pace.Timeout, batch, runs(current, ""))) // the others go back regardless
		return nil
	}
	err := r.edit(ctx, r.note("stop"), func(s *Stored) {
		s.History.Entries[0].Outcome, s.History.Entries[0].Reason = Failed, display.Excerpt(cause.Error(), maxReason)
	})
	if err == nil && len(r.trying) > 0 {
		err = release(ctx, r.trying)
	}
	changed := slices.DeleteFunc(without(r.machines, r.trying), func(m *Machine) bool {
		return !slices.Contains(r.passed, m) && r.before.Document.AssignmentOf(m.ID).Machines == nil
	})
	if err == nil {
		err = r.InOrder(ctx, changed, r.pace.BatchSize(len(r.machines)), release)
	}
	if err == nil { // this leaves only machines that are off
		err = r.edit(ctx, r.note("take back"), func(s *Stored) { s.Document.Assignments = nil })
	}
	if err != nil {
		return fmt.Errorf("not all machines were put back: %w\nTo finish that, run `mezzo cluster rollback`", err)
	}
	if err := errors.Join(failures...); err != nil {
		return fmt.Errorf("%w\nSuch a machine goes back to revision %d by itself when it can; see `mezzo status`", err, current)
	}
	r.Say("All machines that answer are back at revision %d.", current)
	return nil
}

// endTrials takes back the trials of an interrupted command, since nobody knows whether they went well. It updates the document.
func (d *Driver) endTrials(ctx context.Context, doc *clusterfile.Document) error {
	var ids []string
	for _, a := range doc.Assignments {
		if a.Trial != nil {
			ids = append(ids, a.Machines...)
		}
	}
	if len(ids) == 0 {
		return nil
	}
	d.Say("Taking back the unconfirmed change of an interrupted command on %s.", cli.SomeOf(ids))
	unassign(doc, ids)
	if err := d.edit(ctx, "take back a trial of the cluster's file", func(s *Stored) { unassign(&s.Document, ids) }); err != nil {
		return err
	}
	_, err := d.awaitAll(ctx, 0, restartTime, isSettled)
	return err
}

// isSettled checks that a daemon isn't in a trial, and isn't about to restart.
func isSettled(r *replica.SettingsReport) error {
	if r.Changing || r.Trial != "" {
		return errors.New("is still changing its settings")
	}
	return nil
}
