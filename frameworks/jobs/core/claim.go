package core

import (
	"slices"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// SetClaims records the policies' verdict on a job's claims. If the team may no longer run a front door, SetClaims
// stops the job, which would otherwise keep receiving the keys of all teams.
func (c *Core) SetClaims(name string, claims *job.Claims) {
	e := c.cache.Jobs[name]
	if e == nil {
		return
	}
	if e.Claims != nil && slices.ContainsFunc(e.Claims.Lost, func(claim string) bool { return !claims.HasLost(claim) }) {
		e.Resumed = c.Now // another job may have taken its routes meanwhile
	}
	e.Claims = claims
	c.cache.Touch(e)
	if claims.HasLost(job.DoorClaim) && !e.Stopped {
		c.stop(e, false, c.NewID())
		c.releaseWorkers(e)
	}
}

// SetGrantor records whose rights a head uses from now on.
func (c *Core) SetGrantor(name string, g *job.Grantor) {
	if e := c.cache.Jobs[name]; e != nil {
		e.Grantor = g
		c.cache.Touch(e)
	}
}
