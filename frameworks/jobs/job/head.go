package job

import (
	"path"
	"slices"
)

// The paths of a head job's credentials (see Spec.IsHead). They're relative to the image's root, or to the sandbox if there's no image.
const (
	HeadTokenFile = ".mezzo-head/token"
	HeadCAFile    = ".mezzo-head/ca.pem"
	// HeadSchedulersFile has the URLs of the current schedulers, separated by commas.
	HeadSchedulersFile = ".mezzo-head/schedulers"
)

// Grantor is a snapshot of the identity of the person who last ran, restarted or rolled back a head job (see Spec.IsHead).
type Grantor struct {
	Principal string            `json:"principal"`
	Groups    []string          `json:"groups,omitempty"`
	Claims    map[string]string `json:"claims,omitempty"`
	// IsMember is set for a member of the team, or an administrator.
	IsMember bool `json:"is_member,omitempty"`
	// IsUser is set for a user with a shared login, whose current groups can be looked up.
	IsUser bool `json:"is_user,omitempty"`
}

// IsHead reports whether the job is a head, which is a job that starts and stops dispatches of other jobs (its workers).
func (s *Spec) IsHead() bool { return len(s.Task.Dispatches) > 0 }

func (s *Spec) checkDispatches(p *problems) {
	inContainer := slices.ContainsFunc(s.Task.Containers, func(c Container) bool { return len(c.Task.Dispatches) > 0 })
	p.require(!s.Task.IsPod() || !s.IsHead() && !inContainer, "a pod can't have dispatches")
	if !s.IsHead() {
		return
	}
	// If this job had parameters, anyone allowed to dispatch it would get its token, and could start other jobs without a policy check.
	p.require(len(s.Parameters) == 0, "a job can have parameters or dispatches, not both")
	p.between("the number of dispatches", len(s.Task.Dispatches), 0, maxBlocks)
	seen := map[string]bool{s.Name: true}
	for _, name := range s.Task.Dispatches {
		p.require(len(name) <= maxParameterized && jobName().MatchString(name) && !seen[name],
			"dispatches must name other jobs, each once, not %.80q", name)
		seen[name] = true
	}
	taken := s.Task.mountPaths()
	for _, file := range []string{HeadTokenFile, HeadCAFile, HeadSchedulersFile, path.Dir(HeadTokenFile)} {
		p.require(!taken[file] && !taken["/"+file], "a task with dispatches gets its token at %s; choose another path", file)
	}
}

// Author returns the person who last changed the job. It skips versions that the scheduler created, which have no author.
func (j *Job) Author() string {
	for _, v := range slices.Backward(j.Versions) {
		if v.Author != "" {
			return v.Author
		}
	}
	return ""
}

// Workers returns the jobs that j may dispatch now. It returns nil once j is stopped or has ended for good.
func (j *Job) Workers() []string {
	s := j.Spec()
	if j.Stopped || s.Type == Batch && s.Cron == nil && len(j.Runs) > 0 && !j.Runs[len(j.Runs)-1].Phase.Active() {
		return nil
	}
	return s.Task.Dispatches
}

// DispatchName returns the name of a job that is dispatched from a parameterized job, given that job's name and the dispatch ID.
func DispatchName(of, id string) string { return of + dispatchMark + id }
