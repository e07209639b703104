package core

import (
	"fmt"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/cache"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// checkSecretNames returns an error if a new secret of the team is named like a one-off job's own.
func (c *Core) checkSecretNames(s job.Submission) error {
	for name, value := range s.Secrets {
		owner, _, found := strings.Cut(name, ":")
		if e := c.cache.Jobs[owner]; found && e != nil && e.Spec().OneOff && len(value) > 0 && c.cache.Secrets[name] == nil {
			return fmt.Errorf("%w: the secret %.100q belongs to the one-off job %s, and can't be changed", job.ErrConflict, name, owner)
		}
	}
	return nil
}

// checkLooseSecrets returns an error if a submission would remove a secret that a route or a backup's repository
// needs. These secrets are "loose": they aren't part of a version, because changing them doesn't restart the
// service. The secrets argument holds the team's secrets as they would be after the submission.
func (c *Core) checkLooseSecrets(s job.Submission, secrets map[string][]byte) error {
	specs := slices.Clone(s.Jobs)
	if len(s.Secrets) > 0 {
		mayUseLoose := func(e *cache.Entry) bool { return !e.Stopped && len(e.Spec().Routes)+len(e.Spec().Task.Backups()) > 0 }
		for _, e := range c.cache.Find(mayUseLoose) {
			if !slices.Contains(s.Stop, e.Name) && !slices.ContainsFunc(s.Jobs, func(o job.Spec) bool { return o.Name == e.Name }) {
				specs = append(specs, *e.Spec())
			}
		}
	}
	parsed := map[string]bool{}
	for n, spec := range specs {
		concerned := func(secret string) bool {
			_, changed := s.Secrets[secret]
			return n < len(s.Jobs) || changed
		}
		for _, r := range spec.Routes {
			if r.Secret != "" && secrets[r.Secret] == nil && concerned(r.Secret) {
				return fmt.Errorf("%w %q: its route %s needs the secret %.100q; see `mezzo job secret --help`", job.ErrInvalid, spec.Name, r, r.Secret)
			}
			if name := r.PasswordSecret; name != "" && len(job.PasswordIn(secrets, name)) == 0 && concerned(name) {
				return fmt.Errorf("%w %q: its route %s needs a password in the secret %.100q; see `mezzo job secret --help`",
					job.ErrInvalid, spec.Name, r, name)
			}
		}
		for _, b := range spec.Task.Backups() {
			for _, name := range b.Secrets()[1:] {
				if secrets[name] == nil && concerned(name) {
					return fmt.Errorf("%w %q: its backups need the secret %.100q; see `mezzo job secret --help`", job.ErrInvalid, spec.Name, name)
				}
			}
			if parsed[b.Secret] || !concerned(b.Secret) {
				continue
			}
			if _, err := job.RepositoryIn(secrets, b.Secret); err != nil {
				return fmt.Errorf("%w %q: %w", job.ErrInvalid, spec.Name, err)
			}
			parsed[b.Secret] = true
		}
	}
	return nil
}
