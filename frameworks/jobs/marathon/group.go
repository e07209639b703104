package marathon

import (
	"encoding/json"
	"math"
	"net/http"
	"path"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/access"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// groupNote and a group's ID name the note with its dependencies. Groups that only exist because they have apps need none.
const groupNote = access.GroupNote

// groupsIn returns the dependencies of the groups that have a note.
func groupsIn(notes map[string]string) map[string][]string {
	groups := map[string][]string{}
	for name, text := range notes {
		if id, ok := strings.CutPrefix(name, groupNote); ok {
			groups[id] = dependenciesIn(text)
		}
	}
	return groups
}

func dependenciesIn(note string) (dependencies []string) {
	_ = json.Unmarshal([]byte(note), &dependencies) // only this package writes them
	return dependencies
}

// group has the apps and notes of a group and of all groups below it. Each can be 60 levels deep, so a whole tree could have 250,000
// groups. So inner groups are built one at a time, as the response is written.
type group struct {
	id string
	// members is sorted by prefix, so the members of each inner group are next to each other.
	members []member
}

// member is an app, or the note of a group.
type member struct {
	prefix  string // of the group that it's directly in
	app     *job.Job
	version string
}

// prefixOf returns what the IDs in a group begin with.
func prefixOf(group string) string { return strings.TrimSuffix(group, "/") + "/" }

// group returns the group with an ID, or nil.
func (c *call) group(id string) *group {
	members := each(c.apps(id), func(j *job.Job) member { return member{prefixOf(path.Dir("/" + j.Name)), j, stamp(j.Current().Time)} })
	for name := range c.state.Notes {
		if noted, ok := strings.CutPrefix(name, groupNote); ok && (noted == id || below(noted, id)) {
			members = append(members, member{prefix: prefixOf(noted)})
		}
	}
	if len(members) == 0 && id != "/" {
		return nil
	}
	slices.SortStableFunc(members, func(a, b member) int { return strings.Compare(a.prefix, b.prefix) })
	return &group{id, members}
}

// split returns the apps and the groups that are directly in g.
func (g *group) split() (apps []*job.Job, groups []*group) {
	prefix, first := prefixOf(g.id), 0
	for n, m := range g.members {
		if end := strings.IndexByte(m.prefix[len(prefix):], '/'); end >= 0 {
			if id := m.prefix[:len(prefix)+end]; len(groups) == 0 || groups[len(groups)-1].id != id {
				groups, first = append(groups, &group{id: id}), n
			}
			groups[len(groups)-1].members = g.members[first : n+1]
		} else if m.app != nil {
			apps = append(apps, m.app)
		}
	}
	slices.SortFunc(groups, func(a, b *group) int { return strings.Compare(a.id, b.id) })
	return apps, groups
}

func (c *call) describe(g *group) object {
	all, groups := g.split()
	apps, pods := slices.DeleteFunc(slices.Clone(all), isPod), slices.DeleteFunc(all, func(j *job.Job) bool { return !isPod(j) })
	o := object{
		"id": g.id, "apps": lazily(apps, c.statusOf), "groups": lazily(groups, c.describe), "pods": lazily(pods, c.podStatus),
		"dependencies": append([]string{}, dependenciesIn(c.state.Notes[groupNote+g.id])...),
	}
	version := ""
	for _, m := range g.members {
		version = max(version, m.version)
	}
	if version != "" {
		o["version"] = version
	}
	return o
}

func noGroup(id string) error { return refuse(http.StatusNotFound, "Group '%s' does not exist", id) }

func (c *call) getGroup() (any, error) {
	g := c.group(c.id)
	if g == nil {
		return nil, noGroup(c.id)
	}
	return c.describe(g), nil
}

// groupUpdate describes a group. The lists that it has replace those of the group; the others stay. As in Marathon, pods also stay.
type groupUpdate struct {
	ID, Version  string
	Apps, Pods   []object
	Groups       []groupUpdate
	Dependencies []string
	ScaleBy      *float64
	EnforceRole  bool // a team has only one role anyway
	deleted      bool
}

func (c *call) updateGroup() (any, error) {
	var u groupUpdate
	warnings, err := c.readKnown(&u)
	if err != nil {
		return nil, err
	}
	creating := c.request.Method == http.MethodPost
	if creating || c.id == "/" {
		c.id = resolve(c.id, u.ID)
	}
	switch exists := c.group(c.id) != nil; {
	case creating && exists, c.app(c.id) != nil:
		return nil, refuse(http.StatusConflict, "%s already exists; use PUT to change it", c.id)
	case u.Version != "" && u.Pods == nil && u.Apps == nil && u.Groups == nil:
		return nil, invalid("version", "groups have no history; roll back their apps")
	case u.ScaleBy != nil && !exists:
		return nil, noGroup(c.id)
	case u.ScaleBy != nil && u.Apps == nil && u.Groups == nil:
		return c.scaleGroup(*u.ScaleBy)
	case creating:
		c.status = http.StatusCreated
	}
	ch, described := newChange(), map[string]*groupUpdate{}
	ch.warn(c.id, warnings...)
	if err := c.addGroup(ch, c.id, &u, described); err != nil {
		return nil, err
	}
	c.removeOthers(ch, described)
	return c.commit(ch)
}

func (c *call) scaleGroup(factor float64) (any, error) {
	if factor < 0 || factor > job.MaxCount {
		return nil, invalid("scaleBy", "must be between 0 and %d", job.MaxCount)
	}
	ch := newChange()
	for _, j := range c.apps(c.id) {
		d, err := ch.reuse(j.Current())
		if err != nil {
			return nil, err
		}
		d.Instances = int(math.Ceil(float64(d.Instances) * factor))
	}
	return c.commit(ch)
}

// addGroup adds a group with all that is in it to a change, and notes each group in described.
func (c *call) addGroup(ch *change, id string, u *groupUpdate, described map[string]*groupUpdate) error {
	switch err := checkID(id, u.Dependencies); {
	case err != nil:
		return err
	case u.ScaleBy != nil:
		return invalid("scaleBy", "needs a request of its own")
	case described[id] != nil || len(described) == maxChanged:
		return invalid("groups", "%s appears twice, or there are more than %d", id, maxChanged)
	}
	if described[id] = u; u.Dependencies != nil || c.whole.Notes[groupNote+id] == "" {
		text, _ := json.Marshal(u.Dependencies) // only strings
		ch.Notes[groupNote+id] = string(text)
	}
	for _, fields := range u.Apps {
		if !below(idIn(fields, id), id) {
			return invalid("apps/id", "%s isn't in the group %s", idIn(fields, id), id)
		}
		if err := ch.add(idIn(fields, id), fields, nil); err != nil {
			return err
		}
	}
	for _, fields := range u.Pods {
		if spec, isStatus := fields["spec"].(object); isStatus { // as GET returns it
			fields = spec
		}
		if !below(idIn(fields, id), id) {
			return invalid("pods/id", "%s isn't in the group %s", idIn(fields, id), id)
		}
		if err := ch.addPod(idIn(fields, id), fields); err != nil {
			return err
		}
	}
	for _, inner := range u.Groups {
		if !below(resolve(id, inner.ID), id) {
			return invalid("groups/id", "%q isn't in the group %s", inner.ID, id)
		}
		if err := c.addGroup(ch, resolve(id, inner.ID), &inner, described); err != nil {
			return err
		}
	}
	return nil
}

// removeOthers removes the apps and groups that the lists of the described groups leave out.
func (c *call) removeOthers(ch *change, described map[string]*groupUpdate) {
	dropped := func(group string) bool {
		for _, id := range append(lineage(group), "/") {
			if u := described[id]; u != nil {
				return id != group && u.Groups != nil
			}
		}
		return false
	}
	for id := range groupsIn(c.state.Notes) {
		if dropped(id) {
			ch.Notes[groupNote+id] = ""
		}
	}
	for _, j := range c.apps(c.id) {
		parent := path.Dir("/" + j.Name)
		if u := described[parent]; ch.apps["/"+j.Name] == nil && (u != nil && (u.deleted || u.Apps != nil && !isPod(j)) || dropped(parent)) {
			ch.Stop = append(ch.Stop, j.Name)
		}
	}
}

func (c *call) deleteGroup() (any, error) {
	if c.group(c.id) == nil {
		return nil, noGroup(c.id)
	}
	ch := newChange()
	ch.Notes[groupNote+c.id] = ""
	c.removeOthers(ch, map[string]*groupUpdate{c.id: {deleted: true, Groups: []groupUpdate{}}})
	return c.commit(ch)
}
