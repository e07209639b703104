package rollout

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

// tryTimeout ends a request to a master that has lost power.
const tryTimeout = 20 * time.Second

// finalError is an error that waiting won't fix.
type finalError struct{ error }

func (e finalError) Unwrap() error { return e.error }

// Final marks an error that Retry must not wait out.
func Final(err error) error { return finalError{err} }

// Retry calls try until it succeeds, fails for good, or has taken longer than a machine may.
func (d *Driver) Retry(ctx context.Context, try func(context.Context) error) error {
	return retry(ctx, d.pace.wayBack(), try)
}

// IsFinal reports whether trying again won't help: a daemon has refused the request and changed nothing, or Final has marked the error.
func IsFinal(err error) bool {
	if refusal, answered := errors.AsType[*leader.StatusError](err); answered {
		return refusal.Status/100 == 4 && refusal.Status != http.StatusTooManyRequests
	}
	_, final := errors.AsType[finalError](err)
	return final
}

// retry calls try until it succeeds, or fails for good. That rides out elections, and the restart of the only master.
func retry(ctx context.Context, patience time.Duration, try func(context.Context) error) error {
	pause := backoff.Backoff{First: 100 * time.Millisecond, Last: time.Second}
	for end := time.Now().Add(patience); ; {
		once, cancel := context.WithTimeout(ctx, tryTimeout)
		err := try(once)
		cancel()
		if err == nil || IsFinal(err) {
			return err
		}
		if time.Now().After(end) {
			return fmt.Errorf("%w (after waiting for %s)", err, patience)
		}
		if err := pause.Wait(ctx); err != nil {
			return err
		}
	}
}

// await takes surveys until one passes the check, and returns the last one.
func (d *Driver) await(ctx context.Context, patience time.Duration, check func(*survey) error) (s *survey, _ error) {
	err := retry(ctx, patience, func(ctx context.Context) (err error) {
		if s, err = takeSurvey(ctx, d.client); err != nil {
			return err
		}
		return check(s)
	})
	return s, err
}

// awaitReports waits until each daemon that the machines had before answers, and passes the check.
func (d *Driver) awaitReports(ctx context.Context, patience time.Duration, machines []*Machine, check reportCheck) error {
	_, err := d.await(ctx, patience, func(s *survey) error { return s.checkReports(machines, check) })
	return err
}

// awaitAll waits until all daemons that answer pass the check. If more than the expected number are down, it first gives them the
// grace period, since they may only be restarting, or looking for a new leader.
func (d *Driver) awaitAll(ctx context.Context, expectedDown int, grace time.Duration, check reportCheck) (*survey, error) {
	end := time.Now().Add(grace)
	return d.await(ctx, grace+d.pace.Timeout, func(s *survey) error {
		if len(s.down) > expectedDown && time.Now().Before(end) {
			return errors.New("daemons are down")
		}
		return s.checkReports(s.sorted(), check)
	})
}

// reportCheck says what's missing in a daemon's report, in words that follow "the agent".
type reportCheck func(*replica.SettingsReport) error

// checkReports returns a final error if there is one, and otherwise the first error.
func (s *survey) checkReports(machines []*Machine, check reportCheck) (first error) {
	for _, m := range machines {
		for _, before := range m.Daemons {
			err := errors.New("doesn't answer")
			if now := s.daemon(m, before.Kind); now != nil {
				err = check(now.Settings)
			}
			if err != nil && (first == nil || IsFinal(err) && !IsFinal(first)) {
				first = fmt.Errorf("on %s, the %s %w", m, before.Kind, err)
			}
		}
	}
	return first
}

// runs checks that a daemon runs a revision in a trial. Without a trial, it checks that the daemon has kept the revision.
func runs(revision int, trial string) reportCheck {
	return func(r *replica.SettingsReport) error {
		failed := r.Failure != nil && r.Failure.Revision == revision && r.Failure.Trial == trial
		switch {
		case failed && trial != "":
			return finalError{fmt.Errorf("can't run revision %d: %s", revision, r.Failure.Reason)}
		case failed: // the daemon tries a confirmed revision again. After a restore, it may run another text with the same number
			return fmt.Errorf("can't run revision %d: %s", revision, r.Failure.Reason)
		case r.Changing:
			return errors.New("is still starting, or changing its settings")
		case r.Revision == revision && r.Trial == trial:
			return nil
		case r.Trial != "":
			return fmt.Errorf("is still trying revision %d", r.Revision)
		}
		return fmt.Errorf("still runs revision %d", r.Revision)
	}
}
