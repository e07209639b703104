package core

import (
	"fmt"
	"maps"
	"slices"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/cache"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// checkRouteSecrets returns an error if a submission would leave a route without the secret that has its certificate. secrets are the
// team's after the submission. Unlike a task's secrets, these belong to no version, because the service doesn't restart for them.
func checkRouteSecrets(stored *cache.Cache, s job.Submission, secrets map[string][]byte) error {
	specs := slices.Clone(s.Jobs)
	if slices.ContainsFunc(slices.Collect(maps.Values(s.Secrets)), func(value []byte) bool { return len(value) == 0 }) {
		for _, e := range stored.Find(func(e *cache.Entry) bool { return !e.Stopped && len(e.Spec().Routes) > 0 }) {
			if !slices.Contains(s.Stop, e.Name) && !slices.ContainsFunc(s.Jobs, func(o job.Spec) bool { return o.Name == e.Name }) {
				specs = append(specs, *e.Spec())
			}
		}
	}
	for _, spec := range specs {
		for _, r := range spec.Routes {
			if r.Secret != "" && secrets[r.Secret] == nil {
				return fmt.Errorf("%w %q: its route %s needs the secret %.100q; see `mezzo job secret --help`", job.ErrInvalid, spec.Name, r, r.Secret)
			}
		}
	}
	return nil
}
