package core

import (
	"slices"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// SetClaims records which of a job's claims (route hosts, or being a front door) the policies allow. A front door receives
// the TLS keys of all teams, so SetClaims also stops a job whose team is no longer allowed to run one.
func (c *Core) SetClaims(name string, claims *job.Claims) {
	e := c.cache.Jobs[name]
	if e == nil {
		return
	}
	if e.Claims != nil && slices.ContainsFunc(e.Claims.Lost, func(claim string) bool { return !claims.HasLost(claim) }) {
		e.Resumed = c.Now // the job regains a claim; treat its routes as new, so that it can't displace a job that took them meanwhile
	}
	e.Claims = claims
	c.cache.Touch(e)
	if claims.HasLost(job.DoorClaim) && !e.Stopped {
		c.stop(e, false, c.NewID())
		c.releaseWorkers(e)
	}
}

// SetGrantor records the user whose permissions a head job will use from now on. A head job is one that starts other jobs.
func (c *Core) SetGrantor(name string, g *job.Grantor) {
	if e := c.cache.Jobs[name]; e != nil {
		e.Grantor = g
		c.cache.Touch(e)
	}
}
