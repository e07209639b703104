package scheduler

import (
	"context"
	"crypto/rand"
	"slices"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team/group"
)

// Holders returns the jobs whose tasks get the CA and a secret of the cluster, by TEAM/JOB. See withHeadToken and withMetricsLogin.
func (t *Team) Holders() map[string]group.Holder {
	state, all := t.State(), map[string]group.Holder{}
	for _, j := range state.Jobs() {
		var h group.Holder
		if t.holdsKeys(j.Spec()) && j.Spec().Type == job.Service && !j.Stopped {
			h.Missing = j.Wanted
		}
		for i := range state.InstancesFrom(j.Name, 0) {
			if job.Live(i) && t.holdsKeys(&j.VersionOf(i).Spec) {
				h.Instances = append(h.Instances, i.ID)
			}
			if i.Serving() && h.Missing > 0 {
				h.Missing--
			}
		}
		if len(h.Instances)+h.Missing > 0 {
			all[t.Name+"/"+j.Name] = h
		}
	}
	return all
}

func (t *Team) holdsKeys(s *job.Spec) bool { return s.IsHead() || t.readsMetrics(s) }

// Rotate restarts an instance, if that is a holder's. Given a job.CompromiseNote, it stores that, and replaces the team's upload key,
// which also signs the heads' tokens. Stored jobs have no tokens: they get them at each launch.
func (t *Team) Rotate(ctx context.Context, instance, compromise string) error {
	var s job.Submission
	if compromise != "" {
		s.Notes = map[string]string{job.UploadKeyNote: rand.Text(), job.CompromiseNote: compromise}
	}
	for _, h := range t.Holders() {
		if slices.Contains(h.Instances, instance) {
			s.Kill = []string{instance}
		}
	}
	if s.Notes == nil && s.Kill == nil {
		return nil
	}
	_, err := ask(ctx, t, func(c *core.Core) (job.Receipt, error) { return c.Submit(s) })
	return err
}
