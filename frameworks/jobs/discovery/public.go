package discovery

import "sync/atomic"

// Public is the set of teams whose DNS names anyone may resolve. It's safe for concurrent use.
type Public struct {
	teams atomic.Pointer[map[string]*Directory]
}

// Set replaces the set of public teams.
func (p *Public) Set(teams []*Directory) {
	byName := map[string]*Directory{}
	for _, d := range teams {
		byName[d.Team] = d
	}
	p.teams.Store(&byName)
}

// find returns a team, or nil. p can be nil.
func (p *Public) find(team string) *Directory {
	if p == nil || p.teams.Load() == nil {
		return nil
	}
	return (*p.teams.Load())[team]
}
