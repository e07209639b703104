package scheduler

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/store"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	"github.com/mezzo-cluster/mezzo/sdk/framework"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// failoverTimeout is how long tasks keep running without a scheduler.
const failoverTimeout = 7 * 24 * time.Hour

// Lead runs the team's framework until ctx ends. Problems of one team don't affect the others.
func (t *Team) Lead(ctx context.Context, commit store.Commit) {
	defer t.problem.Store(nil)
	var ousted time.Time
	for pause := (backoff.Backoff{First: 200 * time.Millisecond, Last: 10 * time.Second}); ; {
		err := t.runSession(ctx, commit)
		if ctx.Err() != nil {
			return
		}
		if errors.Is(err, errChosen) {
			continue
		}
		t.report(t.explain(err))
		switch refusal, refused := errors.AsType[*framework.RefusedError](err); {
		case !refused:
		case strings.Contains(refusal.Message, "has been removed"):
			_ = commit(t.Name, job.Change{Framework: new("")}) // if this fails, the next attempt ends here again
		case strings.Contains(refusal.Message, "failed over"):
			// Once, it can be an earlier leader that was slow. Two that keep taking turns would kill each other's tasks.
			if time.Since(ousted) < time.Minute {
				t.report("another scheduler with a copy of this one's data has taken over; stop it, and restart this one")
				<-ctx.Done()
			}
			ousted = time.Now()
		}
		if pause.Wait(ctx) != nil {
			return
		}
	}
}

func (t *Team) runSession(ctx context.Context, commit store.Commit) error {
	if err := t.takeOwnership(ctx, commit); err != nil {
		return err
	}
	t.makeDNSKey(commit)
	t.makeUploadKey(commit)
	t.startMeter(commit)
	return newSession(t, commit).run(ctx)
}

// explain adds what to do to the error that has ended a session, if the master doesn't say it.
func (t *Team) explain(err error) string {
	if strings.Contains(err.Error(), "FrameworkInfo.principal") {
		return fmt.Sprintf("%s; to run the team as %q, an administrator can run `mezzo teardown jobs-%s`, which restarts all its instances", err, t.Principal, t.Name)
	}
	return err.Error()
}

func (t *Team) report(problem string) {
	if problem != t.Problem() {
		t.Log.Warn("cannot run jobs", "error", problem)
	}
	t.problem.Store(&problem)
}

// FrameworkInfo returns the framework that launches the team's tasks.
func (t *Team) FrameworkInfo() *mesos.FrameworkInfo {
	info := framework.Info("jobs-"+t.Name, t.FrameworkRole())
	info.User, info.Principal, info.FailoverTimeout = new(t.DefaultUser()), optional(t.Principal), new(failoverTimeout.Seconds())
	info.WebuiUrl = optional(t.WebUI)
	info.Labels = frameworkLabels{}.message()
	if id := t.State().Framework; id != "" {
		info.Id = &mesos.FrameworkID{Value: &id}
	}
	for _, c := range []mesos.FrameworkInfo_Capability_Type{
		mesos.FrameworkInfo_Capability_TASK_KILLING_STATE, mesos.FrameworkInfo_Capability_GPU_RESOURCES, mesos.FrameworkInfo_Capability_REGION_AWARE,
		mesos.FrameworkInfo_Capability_REVOCABLE_RESOURCES,
	} {
		info.Capabilities = append(info.Capabilities, &mesos.FrameworkInfo_Capability{Type: &c})
	}
	return info
}
