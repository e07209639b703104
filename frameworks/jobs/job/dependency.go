package job

import "slices"

// Dependency has the settings for one of the jobs in `after` or `after_start`.
type Dependency struct {
	Job string `json:"job" hcl:"job,label"`
	// Restart replaces this service's instances when the other job is updated or restarted, but not when that job crashes.
	Restart bool `json:"restart,omitempty" hcl:"restart,optional"`
	// Optional lets this job start or update even if the other job is stopped, has failed, or was rolled back.
	Optional bool `json:"optional,omitempty" hcl:"optional,optional"`
	// Timeout limits the wait for an optional job that is running but not ready. By default, the wait lasts until that job's update fails.
	Timeout Duration `json:"timeout,omitempty" hcl:"timeout,optional"`
}

// DependencyOn returns the dependency block for the named job, or the zero value if there is none.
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
