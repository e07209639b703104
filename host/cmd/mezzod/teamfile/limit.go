package teamfile

import (
	"bytes"
	"slices"

	"github.com/mezzo-cluster/mezzo/internal/cluster/team"
)

// impliedLimits returns the limits that the default policies assume for a team whose Limits field is nil.
func impliedLimits() []string { return []string{"cpus"} }

// limitsOf returns the limits to store for a team. An existing team keeps its current limits if its block declares none. That's because
// a team from an earlier release may have fewer rights than a new team gets, and applying an unchanged file must not add rights.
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
