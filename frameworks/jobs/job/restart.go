package job

import "slices"

// The values of Restart.When. Normalize replaces Always with "", so that jobs stored by earlier releases don't appear changed.
const (
	Always    = "always"
	OnFailure = "failure"
)

func (r *Restart) checkPolicy(p *problems, t Type) {
	p.require(r.When == "" || t == Service, "restart.when is only for services")
	if r.When == Always {
		r.When = ""
	}
	p.require(r.When == "" || r.When == OnFailure, "restart.when must be %q or %q, not %.40q", Always, OnFailure, r.When)
	p.require(t == Batch || r.Timeout.Value() == 0 && (r.RetryLimit() == 0 || r.When == OnFailure),
		`only batch jobs have retries and a timeout; others always restart, but a service with when = "failure" can have retries`)
}

// Predecessors returns the job names listed in After and AfterStart. A name can appear twice.
func (s *Spec) Predecessors() []string { return slices.Concat(s.After, s.AfterStart) }

// CountOutcomes counts the current version's indexes whose final outcome is the given phase.
func (j *Job) CountOutcomes(phase Phase) (n int) {
	for slot, outcome := range j.Outcomes {
		if outcome == phase && slot.Of(j.Current().Revision) {
			n++
		}
	}
	return n
}
