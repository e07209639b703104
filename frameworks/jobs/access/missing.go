package access

import (
	"context"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// MissingImages says, by image, why agents can't get the images for which the jobs have no digest yet. It changes
// nothing. The policies must allow the jobs, because the lookups use the team's credentials.
func (t *Team) MissingImages(ctx context.Context, jobs []job.Spec) (map[string]string, error) {
	ch := Change{Submission: job.Submission{Jobs: jobs}}
	if err := t.prepare(ctx, &ch); err != nil {
		return nil, err
	}
	p := newPinning(t.state(), &ch)
	if err := t.Check(ctx, ch); err != nil {
		return nil, err
	}
	clear(p.lookups)
	for n := range ch.Jobs {
		for _, task := range ch.Jobs[n].Task.WithImages() {
			if task.HasTag() && task.ImageDigest == "" && task.Image != job.UnbuiltImage {
				p.lookups[task.Image] = &lookup{spec: &ch.Jobs[n], task: task, asked: true}
			}
		}
	}
	if err := p.ask(ctx, t); err != nil {
		return nil, err
	}
	missing := map[string]string{}
	for image, l := range p.lookups {
		if l.answer.Failed {
			missing[image] = l.answer.Problem
		}
	}
	return missing, nil
}
