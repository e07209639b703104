package core

import (
	"slices"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// SetClaims records which of a job's claims the policies allow. If the job is a front door and its team may no longer
// run one, SetClaims also stops the job, so that it doesn't keep receiving the keys of all teams.
func (c *Core) SetClaims(name string, claims *job.Claims) {
	e := c.cache.Jobs[name]
	if e == nil {
		return
	}
	if e.Claims != nil && slices.ContainsFunc(e.Claims.Lost, func(claim string) bool { return !claims.HasLost(claim) }) {
		e.Resumed = c.Now // the job regains a claim, but another job may have taken its routes in the meantime
	}
	e.Claims = claims
	c.cache.Touch(e)
	if claims.HasLost(job.DoorClaim) && !e.Stopped {
		c.stop(e, false, c.NewID())
		c.releaseWorkers(e)
	}
}

// SetGrantor sets the person whose rights a head job uses from now on.
func (c *Core) SetGrantor(name string, g *job.Grantor) {
	if e := c.cache.Jobs[name]; e != nil {
		e.Grantor = g
		c.cache.Touch(e)
	}
}
