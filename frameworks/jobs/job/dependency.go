package job

import "slices"

// Dependency has the settings for one of the jobs in `after` or `after_start`.
type Dependency struct {
	Job string `json:"job" hcl:"job,label"`
	// Restart replaces this service's instances after somebody has updated or restarted the other job. A crash of that job doesn't.
	Restart bool `json:"restart,omitempty" hcl:"restart,optional"`
	// Optional lets this job go on if the other job is stopped, has failed, or was rolled back.
	Optional bool `json:"optional,omitempty" hcl:"optional,optional"`
	// Timeout is how long an optional job may run without being ready. By default, this job waits until the other's update has failed.
	Timeout Duration `json:"timeout,omitempty" hcl:"timeout,optional"`
}

// DependencyOn returns the settings for a predecessor. Without a block, they're all unset.
func (s *Spec) DependencyOn(name string) Dependency {
	if n := slices.IndexFunc(s.Dependencies, func(d Dependency) bool { return d.Job == name }); n >= 0 {
		return s.Dependencies[n]
	}
	return Dependency{}
}

func (s *Spec) checkDependencies(p *problems) {
	left := s.Predecessors()
	for _, d := range s.Dependencies {
		p.require(slices.Contains(left, d.Job), "dependency %.130q must be in after or after_start, and can have only one block", d.Job)
		left = slices.DeleteFunc(left, func(name string) bool { return name == d.Job })
		p.require(d.Optional || d.Timeout == "", "dependency %.130q: timeout needs optional = true", d.Job)
		p.duration("dependency.timeout", &d.Timeout, "0s")
	}
}
