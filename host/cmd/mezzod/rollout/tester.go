package rollout

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/trial"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
)

// tester finds out whether a machine works after a change as it did before.
type tester struct {
	driver  *Driver
	machine *Machine
	// isCanary is set for the first machine of its kind.
	isCanary bool

	// watch is nil until rehearse is called. worked is set if the trial container has passed then.
	watch  *trial.Watch
	worked bool
}

// Trial notes how a machine works now. test then runs the trial container, and watches the plugins, to see that it still does.
func (d *Driver) Trial(ctx context.Context, m *Machine) (test func(context.Context) error) {
	t := &tester{driver: d, machine: m}
	t.rehearse(ctx)
	return t.test
}

// Retrial is like Trial, for a machine that can't rehearse because it's deactivated. withContainer demands that the container passes.
func (d *Driver) Retrial(ctx context.Context, m *Machine, withContainer bool) (test func(context.Context) error) {
	return (&tester{driver: d, machine: m, watch: trial.NewWatch(ctx, d.client, m.Daemons), worked: withContainer && !d.pace.NoTrial}).test
}

// rehearse notes how the machine works before the change, and reports whether it can run the trial container. It does that only once.
func (t *tester) rehearse(ctx context.Context) bool {
	if t.watch != nil {
		return t.worked
	}
	t.watch = trial.NewWatch(ctx, t.driver.client, t.machine.Daemons)
	if hasAgent(t.machine) && !t.driver.pace.NoTrial {
		result := t.watch.Rehearse(ctx)
		if t.worked = result.Outcome == trial.Passed; !t.worked {
			t.driver.Say("Even before the change, the trial container doesn't run on %s: %s", t.machine, result.Reason)
		}
	}
	return t.worked
}

// test runs the trial container, and watches the plugins.
func (t *tester) test(ctx context.Context) error {
	if err := t.checkPlugins(ctx); err != nil {
		return err
	}
	end := time.Now().Add(t.driver.pace.HealthyFor)
	if err := t.tryContainer(ctx); err != nil {
		return err
	}
	for {
		if err := t.checkPlugins(ctx); err != nil || !time.Now().Before(end) {
			return err
		}
		if err := backoff.Sleep(ctx, min(time.Second, time.Until(end))); err != nil {
			return err
		}
	}
}

func (t *tester) checkPlugins(ctx context.Context) error {
	return retry(ctx, t.driver.pace.Timeout, func(ctx context.Context) error {
		err := t.watch.Check(ctx)
		if err != nil && !errors.Is(err, trial.ErrNoAnswer) {
			return finalError{err}
		}
		return err
	})
}

// recheck checks a machine of an earlier batch. If it was turned off since, that says nothing about the change.
func (t *tester) recheck(ctx context.Context) error {
	if err := t.watch.Check(ctx); !errors.Is(err, trial.ErrNoAnswer) {
		return err
	}
	return nil
}

// tryContainer accepts that a machine of a later batch has filled up. But the container must run on the first machine, and on those of
// the masters, where the change itself may keep it from being placed.
func (t *tester) tryContainer(ctx context.Context) error {
	if !t.worked {
		return nil
	}
	result := t.watch.TryContainer(ctx)
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case result.Outcome == trial.Failed:
		return fmt.Errorf("the trial container has failed: %s", result.Reason)
	case result.Outcome == trial.NotTried && (t.isCanary || t.machine.Votes()):
		return fmt.Errorf("the trial container no longer starts: %s", result.Reason)
	case result.Outcome == trial.NotTried:
		t.driver.Say("The trial container wasn't tried on %s: %s", t.machine, result.Reason)
	}
	return nil
}
