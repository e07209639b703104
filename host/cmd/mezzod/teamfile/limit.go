package teamfile

import (
	"bytes"
	"slices"

	"github.com/mezzo-cluster/mezzo/internal/cluster/team"
)

// impliedLimits is what the shipped policies allow a team whose document has no limits.
func impliedLimits() []string { return []string{"cpus"} }

// limitsOf returns a team's limits, given the limits that its block declares. If the block declares none, an existing team keeps its
// limits. That way, applying an unchanged file doesn't give a team from an earlier release a right that's meant only for new teams.
func (c Cluster) limitsOf(name string, declared []string) []string {
	before, exists := c.Teams.Teams[name]
	switch {
	case declared == nil && !exists:
		return team.New(name).Limits
	case declared == nil, exists && before.Limits == nil && slices.Equal(declared, impliedLimits()):
		return before.Limits
	}
	return declared
}

// writeLimits writes a team's limits, unless they're the defaults for a new team.
func writeLimits(b *bytes.Buffer, name string, t team.Team) {
	if t.Limits == nil {
		t.Limits = impliedLimits()
	}
	if !slices.Equal(t.Limits, team.New(name).Limits) {
		writeAttribute(b, "limits", list(t.Limits))
	}
}
