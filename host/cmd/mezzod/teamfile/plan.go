package teamfile

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/internal/cluster/team"
	"github.com/mezzo-cluster/mezzo/internal/encoding/display"
)

// Cluster is a cluster's current state.
type Cluster struct {
	Teams team.Document
	// Quotas maps roles to quotas. It's nil if quotas can't be read or changed.
	Quotas map[string]Quota
	// Users lists the user names of the cluster's shared logins. It's nil if the cluster has none.
	Users []string
	// HasNetwork is set if jobs can run on the cluster network.
	HasNetwork bool
}

// Action says what happens to a team, a list or a quota.
type Action string

// The actions.
const (
	Add    Action = "add"
	Update Action = "change"
	Remove Action = "remove"
)

// Change describes one planned change to a team, a quota or the cluster's lists.
type Change struct {
	Action Action `json:"action"`
	// Kind is team, quota or cluster. Name is the team's name, or the quota's role.
	Kind string `json:"kind"`
	Name string `json:"name,omitempty"`
	Keys []Key  `json:"keys,omitempty"`
}

// Key describes a change to one attribute. Old and New are HCL expressions, or empty if the attribute is unset.
type Key struct {
	Key string `json:"key"`
	Old string `json:"old,omitempty"`
	New string `json:"new,omitempty"`
}

// Plan describes the changes that applying a teams file would make.
type Plan struct {
	Changes []Change `json:"changes"`
	// Unnamed lists the existing teams that the file doesn't mention. These teams are kept.
	Unnamed  []string `json:"unnamed"`
	Warnings []string `json:"warnings"`
	// Teams is the new teams document. Quotas has only the changed quotas, by role.
	Teams  team.Document    `json:"-"`
	Quotas map[string]Quota `json:"-"`

	// reused lists the new teams that reuse a removed team's name.
	reused []string
}

// Plan returns the changes that applying the file to c would make. remove lists the teams to delete.
func (f *File) Plan(c Cluster, remove []string) (*Plan, error) {
	p := &Plan{Changes: []Change{}, Unnamed: []string{}, Warnings: append([]string{}, f.Warnings...), Teams: c.Teams, Quotas: map[string]Quota{}}
	p.Teams.Teams, p.Teams.Removed = map[string]team.Team{}, slices.Clone(c.Teams.Removed)
	maps.Copy(p.Teams.Teams, c.Teams.Teams)
	p.setLists(team.Document{Admins: f.Admins, AdminGroups: f.AdminGroups, Monitors: f.Monitors})
	for _, name := range slices.Sorted(maps.Keys(f.Teams)) {
		t, err := f.withNetworks(name, c)
		if err != nil {
			return nil, err
		}
		t.Limits = c.limitsOf(name, t.Limits)
		p.setTeam(name, t)
	}
	for _, name := range remove {
		if err := p.removeTeam(name); err != nil {
			return nil, err
		}
	}
	for _, name := range slices.Sorted(maps.Keys(p.Teams.Teams)) {
		if slices.Contains(p.Teams.Admins, name) {
			return nil, fmt.Errorf("%s can't be both a team and an administrator: the team's tasks would have an administrator's rights", name)
		}
		if _, named := f.Teams[name]; !named {
			p.Unnamed = append(p.Unnamed, name)
		}
	}
	p.setQuotas(f, c)
	p.warn(f, c)
	return p, nil
}

func listsOf(d *team.Document) iter.Seq2[string, *[]string] {
	return func(yield func(string, *[]string) bool) {
		_ = yield("admins", &d.Admins) && yield("admin_groups", &d.AdminGroups) && yield("monitors", &d.Monitors)
	}
}

// setLists replaces the cluster's lists of administrators and monitors with the declared lists. A nil list means no change.
func (p *Plan) setLists(declared team.Document) {
	var changed []Key
	next := maps.Collect(listsOf(&declared))
	for key, current := range listsOf(&p.Teams) {
		if items := *next[key]; items != nil && !slices.Equal(items, *current) {
			changed, *current = append(changed, Key{key, list(*current), list(items)}), items
		}
	}
	if changed != nil {
		p.Changes = append(p.Changes, Change{Action: Update, Kind: "cluster", Keys: changed})
	}
}

func (p *Plan) setTeam(name string, t team.Team) {
	old, exists := p.Teams.Teams[name]
	change := Change{Action: Update, Kind: "team", Name: name}
	if t.ID = cmp.Or(t.ID, old.ID); !exists {
		change.Action = Add
	}
	before, after := literals(old), literals(t)
	for key := range keys(&t) {
		if before[key] == after[key] {
			continue
		}
		if !exists {
			before[key] = ""
		}
		change.Keys = append(change.Keys, Key{key, before[key], after[key]})
	}
	if !exists {
		t.ID = cmp.Or(t.ID, rand.Text())
	}
	if at := slices.Index(p.Teams.Removed, name); at >= 0 && !exists {
		p.Teams.Removed = slices.Delete(p.Teams.Removed, at, at+1)
		p.reused = append(p.reused, name)
	}
	if p.Teams.Teams[name] = t; change.Keys != nil {
		p.Changes = append(p.Changes, change)
	}
}

// removeTeam adds a team's removal to the plan. It accepts a team that was already removed, so that the command can be repeated.
func (p *Plan) removeTeam(name string) error {
	if slices.Contains(p.Teams.Removed, name) {
		return nil
	}
	if _, exists := p.Teams.Teams[name]; !exists {
		return fmt.Errorf("there is no team %q%s", name, display.Suggest(name, slices.Sorted(maps.Keys(p.Teams.Teams))))
	}
	delete(p.Teams.Teams, name)
	p.Teams.Removed = append(p.Teams.Removed, name)
	p.Changes = append(p.Changes, Change{Action: Remove, Kind: "team", Name: name})
	return nil
}

// setQuotas adds the file's quotas to the plan. It also removes the quotas of roles that no team uses anymore, because
// those quotas would keep resources idle.
func (p *Plan) setQuotas(f *File, c Cluster) {
	if c.Quotas == nil {
		return
	}
	wanted := map[string]Quota{}
	for _, old := range c.Teams.Teams {
		if !p.usesRole(old.Role) {
			wanted[old.Role] = Quota{}
		}
	}
	maps.Copy(wanted, f.Quotas)
	for _, role := range slices.Sorted(maps.Keys(wanted)) {
		old, next := c.Quotas[role], wanted[role]
		if old.equal(next) {
			continue
		}
		change := Change{Action: Update, Kind: "quota", Name: role, Keys: slices.DeleteFunc([]Key{
			{"guarantee", old.Guarantee.String(), next.Guarantee.String()}, {"limit", old.Limit.String(), next.Limit.String()},
		}, func(k Key) bool { return k.Old == k.New })}
		if old.IsZero() {
			change.Action = Add
		} else if next.IsZero() {
			change.Action = Remove
		}
		p.Quotas[role], p.Changes = next, append(p.Changes, change)
	}
}

// usesRole reports whether any team still uses the given role or one of its child roles.
func (p *Plan) usesRole(role string) bool {
	for _, t := range p.Teams.Teams {
		if t.Role == role || slices.ContainsFunc(t.Roles, func(r string) bool { return owns([]string{role}, r) }) {
			return true
		}
	}
	return false
}

// ChangesTeams reports whether the plan changes the teams document. It's false if only quotas change.
func (p *Plan) ChangesTeams() bool {
	return slices.ContainsFunc(p.Changes, func(c Change) bool { return c.Kind != "quota" })
}

// Removed returns the names of the teams that the plan removes.
func (p *Plan) Removed() (names []string) {
	for _, c := range p.Changes {
		if c.Kind == "team" && c.Action == Remove {
			names = append(names, c.Name)
		}
	}
	return names
}

// CheckReuse returns an error if a new team takes a removed team's name, because the new team would inherit the old
// team's volumes and sandboxes. Names in the allowed list are exempt. CheckReuse doesn't check whether any volumes are
// actually left, because agents can be offline, and some drivers can't list their volumes.
func (p *Plan) CheckReuse(allowed []string) error {
	var refusals []error
	for _, name := range added(allowed, p.reused) {
		refusals = append(refusals, fmt.Errorf("the new team %s would get the volumes and the logs of a removed team with that name; "+
			"choose another name, or pass --reuse-name %[1]s. To keep the volumes from the new team, "+
			"delete them first with `mezzo volumes local delete`", name))
	}
	return errors.Join(refusals...)
}

// AddsNeighbor reports whether the plan adds a team, and leaves the cluster with more than one team.
func (p *Plan) AddsNeighbor() bool {
	return len(p.Teams.Teams) > 1 && slices.ContainsFunc(p.Changes, func(c Change) bool { return c.Kind == "team" && c.Action == Add })
}

// Title returns a short summary of the change, such as "add team web".
func (c Change) Title() string {
	switch c.Kind {
	case "cluster":
		return "change the administrators and monitors"
	case "quota":
		return fmt.Sprintf("%s the quota of role %s", c.Action, c.Name)
	}
	return fmt.Sprintf("%s team %s", c.Action, c.Name)
}

// String describes the change in several lines.
func (c Change) String() string {
	lines := []string{map[Action]string{Add: "+ ", Update: "~ ", Remove: "- "}[c.Action] + c.Title()}
	for _, k := range c.Keys {
		if c.Action == Update {
			lines = append(lines, fmt.Sprintf("    %s: %s -> %s", k.Key, cmp.Or(k.Old, "not set"), cmp.Or(k.New, "not set")))
		} else {
			lines = append(lines, fmt.Sprintf("    %s = %s", k.Key, cmp.Or(k.New, k.Old)))
		}
	}
	return strings.Join(lines, "\n")
}
