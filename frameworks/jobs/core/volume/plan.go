package volume

import (
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// A plan works on a copy of the state. It notes there what a submission would do, so that jobs with the same local volume end up together.

// AssumeUser acts as if a version had been submitted. stored is the job that it belongs to, or nil if that is new.
func (vs *Volumes) AssumeUser(stored *job.Job, v *job.Version) {
	if stored != nil {
		vs.RemoveUser(stored)
	}
	vs.AddUser(&job.Job{Name: v.Spec.Name, Versions: []*job.Version{v}})
}

// PlannedClaimsOf is like ClaimsOf with vacated, but the first instance leaves room for the jobs that will have to follow it.
func (vs *Volumes) PlannedClaimsOf(v *job.Version, peers []*job.Instance) []*Claim {
	claims := vs.ClaimsOf(v, peers, true)
	for _, cl := range claims {
		cl.Planned = vs.planned[cl.Stem()]
	}
	vs.steer(claims, &v.Spec)
	return claims
}

// AssumeHomes acts as if the instances that have taken some claims had been launched.
func (vs *Volumes) AssumeHomes(claims []*Claim) {
	for _, cl := range claims {
		if len(cl.homes) > 0 && len(vs.homes[cl.Stem()]) == 0 {
			vs.planned[cl.Stem()] = true
		}
		for index, m := range cl.homes {
			if a := vs.fleet.AgentOf(m); a != nil {
				vs.setHome(cl.job, cl.Stem(), index, job.Home{Agent: a.ID, Host: a.Host, Port: a.Port})
			}
		}
	}
}
