package core

import (
	"fmt"
	"maps"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// checkProtections returns an error if a client that has read a job sends it back without any of its protections. That's what
// happens if the client doesn't know those fields, and scales or restarts the job. A package's new settings change its Meta.
func (c *Core) checkProtections(s job.Submission) error {
	for n := range s.Jobs {
		spec, e := &s.Jobs[n], c.cache.Jobs[s.Jobs[n].Name]
		if e == nil || s.Expect[spec.Name] == 0 || !e.Spec().LimitsAccess() || spec.LimitsAccess() {
			continue
		}
		if maps.Equal(spec.Meta, e.Spec().Meta) && (s.Restart || *spec.Count != *e.Spec().Count) {
			return fmt.Errorf("%w %q: scaling or restarting it would open its routes, ports or networks; upgrade your mezzo, "+
				"or remove the protection in a separate step", job.ErrInvalid, spec.Name)
		}
	}
	return nil
}
