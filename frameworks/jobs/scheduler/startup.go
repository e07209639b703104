package scheduler

import (
	"context"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
)

const (
	// maxStartupProbes is how many startup probes can run at once, each for startupTime.
	maxStartupProbes = 32
	startupTime      = 5 * time.Second
)

// probeStartup gets a replacement into service as soon as it answers. Its agent tries a check at most once a second. It's only for versions
// that have passed the agents' checks before, and for checks whose later failure would be noticed.
func (p *prober) probeStartup(ctx context.Context, ev job.Event) {
	i := ev.Instance
	if ev.Before == nil || ev.Before.Phase != job.Starting || i.Phase != job.Running || i.Unmet == 0 {
		return
	}
	j := p.session.team.State().Job(i.Job)
	if stable := j.Version(j.Stable); stable == nil || stable.Revision != i.Revision {
		return
	}
	t := j.TaskOf(i)
	if len(t.Health) > 0 && !t.Health[0].OnlyOnAgent() {
		p.startup.TryGo(func() error { return p.repeat(ctx, newProbe(t, i, job.Healthy, t.Health[0])) })
	}
	if t.Ready != nil && !t.Ready.OnlyOnAgent() && t.Ready.Path == "" {
		p.startup.TryGo(func() error { return p.repeat(ctx, newProbe(t, i, job.Ready, *t.Ready)) })
	}
}

func (p *prober) repeat(ctx context.Context, b *probe) error {
	ctx, cancel := context.WithTimeout(ctx, startupTime)
	defer cancel()
	for p.try(ctx, b) != nil {
		if err := backoff.Sleep(ctx, 20*time.Millisecond); err != nil {
			return err
		}
	}
	p.report(b, "", false)
	return nil
}
