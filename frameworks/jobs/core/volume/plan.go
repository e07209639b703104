package volume

import (
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// A plan is a dry run on a copy of the state. It records its own placements there, so that jobs that share a local volume stay together.

// AssumeUser registers v's job as a user of v's local volumes, as if v had been submitted. The stored job is nil if the job is new.
func (vs *Volumes) AssumeUser(stored *job.Job, v *job.Version) {
	if stored != nil {
		vs.RemoveUser(stored)
	}
	vs.AddUser(&job.Job{Name: v.Spec.Name, Versions: []*job.Version{v}})
}

// PlannedClaimsOf is ClaimsOf for a plan. It treats the instances in peers as the job's only ones. It also steers the first
// instance to a machine that suits all jobs that share the instance's volumes.
func (vs *Volumes) PlannedClaimsOf(v *job.Version, peers []*job.Instance) []*Claim {
	claims := vs.ClaimsOf(v, peers, true)
	for _, cl := range claims {
		cl.Planned = vs.planned[cl.Stem()]
	}
	vs.steer(claims, &v.Spec)
	return claims
}

// AssumeHomes records which agent holds each claimed volume, as if the instances placed with these claims had been launched.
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
