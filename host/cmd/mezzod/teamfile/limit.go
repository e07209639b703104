package teamfile

import (
	"bytes"
	"slices"

	"github.com/mezzo-cluster/mezzo/internal/cluster/team"
)

// impliedLimits is what the shipped policies allow a team whose document has no limits.
func impliedLimits() []string { return []string{"cpus"} }

// limitsOf returns a team's limits, given those in its block. If the block omits them, a team keeps what it has. Otherwise, applying an
// unchanged file would give a team from an earlier release the right that only new teams get.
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

// writeLimits writes a team's limits, unless a new team would get the same.
func writeLimits(b *bytes.Buffer, name string, t team.Team) {
	if t.Limits == nil {
		t.Limits = impliedLimits()
	}
	if !slices.Equal(t.Limits, team.New(name).Limits) {
		writeAttribute(b, "limits", list(t.Limits))
	}
}
