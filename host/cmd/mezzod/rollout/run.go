package rollout

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/host/client/fleet"
	"github.com/mezzo-cluster/mezzo/internal/cluster/clusterfile"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
)

// run is one attempt to carry out a plan.
type run struct {
	*Driver
	*Plan

	// affected are the machines on which something changes. The others need no trial, and follow at the end.
	affected []*Machine
	// passed are the machines that have kept the revision, and trying those that have been given it since.
	passed, trying []*Machine
	testers        map[*Machine]*tester
}

// Run carries out a plan. It returns nil once all daemons that answer have kept the revision. If a machine fails, it puts all back.
func (d *Driver) Run(ctx context.Context, p *Plan, message string) error {
	r := &run{Driver: d, Plan: p, testers: map[*Machine]*tester{}}
	for _, k := range p.Kinds {
		if k.changes() {
			r.affected = append(r.affected, k.machines...)
		}
	}
	for _, m := range r.affected {
		r.testers[m] = &tester{driver: d, machine: m}
	}
	canaries, err := r.prepare(ctx)
	if err != nil {
		return fmt.Errorf("nothing changed: %w", err)
	}
	entry := Entry{Revision: p.target, Replaces: p.before.Document.Current.Number, By: d.lease.By, At: time.Now(), Outcome: Unfinished}
	entry.Rollback, entry.Message = p.rollback, message
	err = d.edit(ctx, r.note("roll out"), func(s *Stored) {
		s.Document.Proposal = nil // otherwise, each daemon would check it again after its restart
		s.History.begin(entry)
	})
	if err != nil {
		return err
	}
	switch err := r.forward(ctx, canaries); {
	case ctx.Err() != nil:
		d.Say("Machines go back from a change that isn't confirmed. To finish, run the command again.")
		return ctx.Err()
	case errors.Is(err, errLeaseLost):
		return err
	case err != nil:
		return errors.Join(fmt.Errorf("the rollout of revision %d has stopped: %w", p.Revision, err), r.putBack(ctx, err))
	}
	return r.finish(ctx)
}

func (r *run) note(verb string) string {
	return fmt.Sprintf("%s revision %d of the cluster's file", verb, r.Revision)
}

func (r *run) forward(ctx context.Context, canaries [][]*Machine) error {
	for _, batch := range canaries {
		r.testers[batch[0]].isCanary = true
		if err := r.InOrder(ctx, batch, len(batch), r.change); err != nil {
			return err
		}
	}
	return r.InOrder(ctx, without(r.affected, slices.Concat(canaries...)), r.pace.BatchSize(len(r.machines)), r.changeLater)
}

// changeLater leaves out machines that were turned off since the plan, because that says nothing about the revision.
func (r *run) changeLater(ctx context.Context, batch []*Machine) error {
	s, err := r.awaitAll(ctx, len(r.Down), restartTime, func(*replica.SettingsReport) error { return nil })
	if err != nil {
		return err
	}
	on := slices.DeleteFunc(slices.Clone(batch), func(m *Machine) bool { return s.machines[m.ID] == nil && !m.Votes() })
	r.Down = append([]Daemon{}, s.down...)
	if off := without(batch, on); len(off) > 0 {
		r.Say("These no longer answer, and follow when they return: %s.", ListOf(off))
	}
	if len(on) == 0 {
		return nil
	}
	return r.change(ctx, on)
}

// change gives the revision to a batch on trial, tests the machines, and confirms it.
func (r *run) change(ctx context.Context, batch []*Machine) error {
	_ = OnEach(batch, func(m *Machine) error { r.testers[m].rehearse(ctx); return nil })
	r.Say("Changing %s.", ListOf(batch))
	r.trying = batch
	trial := &clusterfile.Trial{ID: rand.Text(), Timeout: r.pace.trialTime()}
	if err := r.assign(ctx, "try", batch, trial); err != nil {
		return err
	}
	if err := r.test(ctx, batch, trial); err != nil {
		return err
	}
	if err := r.assign(ctx, "confirm", batch, nil); err != nil {
		return err
	}
	if err := r.awaitReports(ctx, r.pace.Timeout, batch, runs(r.Revision, "")); err != nil {
		return err
	}
	r.passed, r.trying = append(r.passed, batch...), nil
	r.Say("Confirmed on %d of %s.", len(r.passed), cli.Count(len(r.affected), "machine"))
	return nil
}

func (r *run) assign(ctx context.Context, verb string, batch []*Machine, trial *clusterfile.Trial) error {
	return r.edit(ctx, r.note(verb), func(s *Stored) {
		assign(&s.Document, clusterfile.Assignment{Revision: r.target, Machines: idsOf(batch), Trial: trial})
	})
}

// test returns nil if the batch runs the revision and works, and the machines that have passed before still work.
func (r *run) test(ctx context.Context, batch []*Machine, trial *clusterfile.Trial) error {
	inTrial := runs(r.Revision, trial.ID)
	if err := r.awaitReports(ctx, r.pace.wayBack(), batch, inTrial); err != nil { // a daemon that was cut off says why once it's back
		return err
	}
	err := OnEach(batch, func(m *Machine) error { return r.testers[m].test(ctx) })
	if err == nil {
		err = OnEach(r.passed, func(m *Machine) error { return r.testers[m].recheck(ctx) })
	}
	if err != nil {
		return err
	}
	_, err = r.await(ctx, r.pace.Timeout, func(s *survey) error {
		return cmp.Or(s.checkReports(batch, inTrial), s.checkProblems(batch, r.survey)) // a daemon may have gone back meanwhile
	})
	return err
}

// OnEach works on machines in parallel. The error names the first machine that fails.
func OnEach(machines []*Machine, work func(*Machine) error) error {
	return fleet.InParallel(machines, func(m *Machine) error {
		if err := work(m); err != nil {
			return fmt.Errorf("on %s: %w", m, err)
		}
		return nil
	})
}

// finish makes the revision the current one, and waits for the machines that needed no trial.
func (r *run) finish(ctx context.Context) error {
	err := r.edit(ctx, r.note("finish"), func(s *Stored) {
		s.Document.Current, s.Document.Assignments = r.target, nil
		s.History.Entries[0].Outcome = Applied
	})
	if err != nil {
		return err
	}
	_, err = r.awaitAll(ctx, len(r.Down), restartTime, runs(r.Revision, ""))
	if err != nil {
		return fmt.Errorf("revision %d is the cluster's now, but %w; to repair that, run the command again", r.Revision, err)
	}
	return nil
}

// assign gives a revision to machines. Confirmed machines share an assignment, so that the document has the text only once for them.
func assign(doc *clusterfile.Document, a clusterfile.Assignment) {
	unassign(doc, a.Machines)
	for i, other := range doc.Assignments {
		if a.Trial == nil && other.Trial == nil && other.Revision == a.Revision {
			doc.Assignments[i].Machines = append(other.Machines, a.Machines...)
			return
		}
	}
	doc.Assignments = append(doc.Assignments, a)
}

func unassign(doc *clusterfile.Document, ids []string) {
	for i, a := range doc.Assignments {
		doc.Assignments[i].Machines = slices.DeleteFunc(a.Machines, func(id string) bool { return slices.Contains(ids, id) })
	}
	doc.Assignments = slices.DeleteFunc(doc.Assignments, func(a clusterfile.Assignment) bool { return len(a.Machines) == 0 })
}
