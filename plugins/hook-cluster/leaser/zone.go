package leaser

import "github.com/mezzo-cluster/mezzo/plugins/internal/lease"

// maxZoneBytes limits the names of one principal's zones in all leases, because all shared documents together have a quota.
const maxZoneBytes = 2 << 20

// zoneUsage has what each principal's zones take on all agents. A zone takes a whole block even for one small container, so a team
// could otherwise use up the range.
type zoneUsage map[string]struct{ blocks, bytes int }

// add counts one of a group's blocks.
func (u zoneUsage) add(g lease.Group) {
	if g.Zone != "" {
		own := u[g.Principal]
		own.blocks++
		own.bytes += len(g.Zone)
		u[g.Principal] = own
	}
}

// refusal says why a group can't have one of the range's free blocks, or returns "".
func (u zoneUsage) refusal(g lease.Group, free int) string {
	switch own := u[g.Principal]; {
	case g.Zone == "" || free == 0:
	case own.blocks >= 3*free:
		return "a team's private networks have three quarters of the blocks that others leave: set a larger range in the masters' plugin"
	case own.bytes >= maxZoneBytes:
		return "a team's private networks take too much room in the leases: put its containers on fewer networks"
	}
	return ""
}
