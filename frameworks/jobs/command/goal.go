package command

import (
	"fmt"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// aim is the result that a command wants for a job.
type aim int

const (
	// aimDeployed wants the version deployed, and its run to succeed if it has one now.
	aimDeployed aim = iota
	// aimRun wants a batch job's latest run to succeed, even if a secret has changed since that run began.
	aimRun
	aimStopped
)

// goal is what a command waits for in one job.
type goal struct {
	aim     aim
	version int
	// run is the number of the run that the command follows, or 0 until it has seen one. A cron job's next run has the same version.
	run int
	// down is when the command first saw a deployed service without a ready instance.
	down time.Time
}

// goalsOf returns the goals of a request, by job. s is empty unless the request was a submission.
func goalsOf(s job.Submission, r job.Receipt) map[string]*goal {
	goals := map[string]*goal{}
	for name, version := range r.Versions {
		goals[name] = &goal{aim: aimOf(s, name), version: version}
		if slices.Contains(r.Stopped, name) {
			goals[name].aim = aimStopped
		}
	}
	return goals
}

func aimOf(s job.Submission, name string) aim {
	runsNow := func(spec job.Spec) bool {
		return spec.Name == name && spec.Type == job.Batch && spec.Cron == nil && !spec.IsParameterized()
	}
	switch {
	case slices.Contains(s.Stop, name):
		return aimStopped
	case slices.ContainsFunc(s.Jobs, runsNow):
		return aimRun
	}
	return aimDeployed
}

// judge reports whether a job has reached the goal. It returns an error once the job no longer can.
func (g *goal) judge(s api.Status) (reached bool, _ error) {
	d := s.Deployment
	switch {
	case s.Number != g.version && d.Rollback && d.Phase.Active():
		return false, nil // the command ends when the service is safe again
	case s.Number != g.version && d.Rollback:
		return false, fmt.Errorf("went %s%s", s.Reason, g.hint(s))
	case s.Number != g.version:
		return false, fmt.Errorf("version %d has replaced version %d", s.Number, g.version)
	case g.aim == aimStopped:
		return s.Stopped && !d.Phase.Active(), nil
	case s.Type == job.Batch && (g.aim == aimRun || s.LastRun().Version == g.version):
		return g.judgeRun(s)
	case s.Stopped:
		return false, fmt.Errorf("stopped before version %d was deployed", g.version)
	case d.Phase == job.Failed:
		return false, fmt.Errorf("%s%s", summary(s), g.hint(s))
	}
	return !d.Phase.Active() || d.Phase == job.Paused, nil // a batch job's run comes later
}

// outagePatience is how long a command waits for a service that was deployed earlier, and that is down now.
const outagePatience = 30 * time.Second

// judgeOutage is for a job that has reached its goal. An unchanged service does that at once, even if none of its instances works.
func (g *goal) judgeOutage(s api.Status, now time.Time) (reached bool, _ error) {
	if g.aim != aimDeployed || s.Type != job.Service || s.Wanted == 0 || s.Serving > 0 {
		return true, nil
	}
	if g.down.IsZero() {
		g.down = now
	}
	if now.Sub(g.down) < outagePatience {
		return false, nil
	}
	return false, fmt.Errorf("no instance is ready: %s%s", summary(s), g.hint(s))
}

// judgeRun is judge for a batch job. It needs the followed run in s.Runs.
func (g *goal) judgeRun(s api.Status) (reached bool, _ error) {
	if g.run == 0 {
		g.run = s.LastRun().Number
	}
	at := slices.IndexFunc(s.Runs, func(r job.Run) bool { return r.Number == g.run })
	if at < 0 {
		return false, fmt.Errorf("later runs have replaced the result of run %d", g.run)
	}
	switch run := s.Runs[at]; run.Phase {
	case job.Succeeded:
		return true, nil
	case job.Stopped:
		return false, fmt.Errorf("stopped before run %d was done: %s", run.Number, job.OneLine(run.Message))
	case job.Failed:
		s.Runs = s.Runs[:at+1]
		return false, fmt.Errorf("%s%s", runSummary(s), g.hint(s))
	}
	return false, nil
}

// hint says what to do after a failure.
func (g *goal) hint(s api.Status) (text string) {
	if f := s.LastFailure; f != nil && f.Version == g.version && !f.Started.IsZero() {
		text = "\nTo see its output: mezzo logs " + f.ID + "\nTo see its errors: mezzo logs --stderr " + f.ID
	}
	if run := s.LastRun(); run.Array.Count > 0 && run.Succeeded > 0 && s.NextRun.IsZero() && s.DispatchOf == "" {
		text += "\nTo run only the indexes that haven't succeeded, run the file again."
	}
	return text
}
