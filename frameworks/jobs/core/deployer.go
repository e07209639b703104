package core

import (
	"fmt"
	"maps"
	"slices"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/cache"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team"
)

// withSetters returns a submission's notes, plus those that say which deployer, if any, has set each of its secrets.
func (c *Core) withSetters(s job.Submission) map[string]string {
	notes := map[string]string{}
	for name, value := range s.Secrets {
		if d, found := s.Setters[name]; found && len(value) > 0 {
			notes[job.SetterNote(name)] = d.Note()
		} else if c.cache.Notes[job.SetterNote(name)] != "" {
			notes[job.SetterNote(name)] = ""
		}
	}
	maps.Copy(notes, s.Notes)
	return notes
}

// checkSetters returns an error if a job would get a secret from a deployer who may not run the job.
func (c *Core) checkSetters(s job.Submission) error {
	for _, name := range slices.Sorted(maps.Keys(s.Setters)) { // a job may have come to use the secret since the policies were asked
		if len(c.cache.Find(func(e *cache.Entry) bool { return !mayFeed(s.Setters[name], e.Spec()) && e.UsesSecret(name) })) > 0 {
			return fmt.Errorf("%w: a job that you may not run uses the secret %.100q", job.ErrConflict, name)
		}
	}
	for n := range s.Jobs {
		spec := &s.Jobs[n]
		for _, name := range spec.SecretNames() {
			d, found := job.SetterOf(c.cache.Notes, name)
			if _, replaced := s.Secrets[name]; replaced {
				d, found = s.Setters[name]
			}
			if found && !mayFeed(d, spec) {
				return fmt.Errorf("%w %q: the deployer %s has set its secret %.100q, but may not run this job; "+
					"use another secret, or have a member set this one with `mezzo job secret set`", job.ErrInvalid, spec.Name, d.Principal, name)
			}
		}
	}
	return nil
}

// mayFeed reports whether a job may use a deployer's secrets. Dispatches, one-off commands and backups take theirs from another job.
func mayFeed(d job.Deployer, s *job.Spec) bool {
	derived := s.DispatchOf != "" || s.OneOff || s.RunsRestic()
	return derived || slices.ContainsFunc(d.Jobs, func(pattern string) bool { return team.MatchesJob(pattern, s.Name) })
}
