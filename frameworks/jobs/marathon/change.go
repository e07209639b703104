package marathon

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"path"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/access"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

const (
	firstServicePort, lastServicePort = 10000, 20000
	// maxChanged is how many apps, and how many groups, one request can describe.
	maxChanged      = 1000
	maxChangeSize   = 8 << 20
	maxDependencies = 32
	maxID           = 128
)

// change collects what a request does. Its Submission gets the Jobs from apps.
type change struct {
	access.Change
	apps     map[string]*definition
	size     int // of their definitions; see count
	warnings []warning
}

// count adds an encoded definition to the change's size, and reports whether there was room. The change keeps its definitions decoded, where
// each field or item takes much more memory than in JSON.
func (ch *change) count(text string) bool {
	const itemSize = 32
	ch.size += len(text) + itemSize*strings.Count(text, ",")
	return ch.size <= maxChangeSize
}

func newChange(apps ...*definition) *change {
	ch := &change{apps: map[string]*definition{}}
	ch.Purge, ch.Expect, ch.Notes = true, map[string]int{}, map[string]string{}
	for _, d := range apps {
		ch.apps[d.ID] = d
	}
	return ch
}

var (
	validID = regexp.MustCompile(`^/$|^(/[a-z0-9]([a-z0-9.-]*[a-z0-9])?)+$`)
	// reservedID matches what routes would take for something else than an app.
	reservedID = regexp.MustCompile(`^/$|./(restart|(tasks|versions)(/[^/]+)?)$`)
)

// resolve returns the absolute form of an ID that was written in a group.
func resolve(group, id string) string {
	if path.IsAbs(id) {
		return path.Clean(id)
	}
	return path.Join(group, id)
}

// below reports whether an app or a group is in a group, directly or not.
func below(id, group string) bool {
	rest, ok := strings.CutPrefix(id, strings.TrimSuffix(group, "/")) // prefixOf would copy the group's ID, which may not be checked yet
	return ok && id != group && strings.HasPrefix(rest, "/")
}

// lineage returns an ID and those of the groups that it's in, without the root.
func lineage(id string) (all []string) {
	for ; id != "/"; id = path.Dir(id) {
		all = append(all, id)
	}
	return all
}

// checkID checks the ID of an app or a group, and makes its dependencies absolute.
func checkID(id string, dependencies []string) error {
	if len(id) > maxID || !validID.MatchString(id) {
		return invalid("id", "%.200q must have up to %d lowercase letters, digits, dashes, dots and slashes", id, maxID)
	}
	if len(dependencies) > maxDependencies {
		return invalid("dependencies", "%s has more than %d", id, maxDependencies)
	}
	for n, other := range dependencies {
		if dependencies[n] = resolve(path.Dir(id), other); len(dependencies[n]) > maxID {
			return invalid("dependencies", "%.200q is too long", other)
		}
	}
	return nil
}

// add adds an app; see parse.
func (ch *change) add(id string, fields object, base *definition) error {
	return ch.addParsed(id, fields, func(fields object) (*definition, error) { return parse(fields, base) })
}

func (ch *change) addParsed(id string, fields object, read func(object) (*definition, error)) error {
	switch {
	case reservedID.MatchString(id):
		return invalid("id", "an app needs an id, which must not end in restart, tasks or versions")
	case ch.apps[id] != nil:
		return invalid("id", "%s appears twice", id)
	case len(ch.apps) == maxChanged:
		return invalid("apps", "a request can have at most %d", maxChanged)
	}
	dropNulls(fields)
	d, err := read(fields)
	if err != nil {
		return fmt.Errorf("%w (app %.200s)", err, id)
	}
	// A few bytes of a request can bring in a large base.
	text := d.encode()
	if len(text) > job.MaxSize || strings.Count(text, "{") > maxObjects || !ch.count(text) {
		return invalid("", "%s is too large, or all apps of the request together", id)
	}
	ch.warn(id, d.warnings...)
	d.ID, d.warnings, ch.apps[id] = id, nil, d
	return checkID(id, d.Dependencies)
}

// reuse adds an app as it is in a version, unless the change has the app, and returns its definition.
func (ch *change) reuse(v *job.Version) (*definition, error) {
	id := "/" + v.Spec.Name
	if ch.apps[id] == nil {
		if !ch.count(v.Spec.Meta[job.AppKey]) {
			return nil, invalid("", "the apps of the request are too large together; change fewer at once")
		}
		ch.apps[id] = definitionOf(v)
	}
	return ch.apps[id], nil
}

// commit starts the deployment for a change, and returns the answer that names it.
func (c *call) commit(ch *change) (any, error) {
	if err := c.prepare(ch); err != nil {
		return nil, err
	}
	// These problems tell something about the team's other jobs and its secrets, so a denial comes first.
	if problem := cmp.Or(c.checkTree(ch), c.checkSecrets(ch)); problem != nil || c.flag("dryRun") {
		if err := cmp.Or(c.guard.Check(c.request.Context(), ch.Change), problem); err != nil {
			return nil, err
		}
	}
	if c.flag("dryRun") {
		if err := c.checkPlacement(ch); err != nil {
			return nil, err
		}
		c.status = http.StatusOK
		return c.withWarnings(ch, object{"steps": []object{{"actions": c.foresee(ch)}}}), nil
	}
	ch.Force = c.flag("force")
	r, err := c.guard.Submit(c.request.Context(), ch.Change)
	if err != nil {
		return nil, err
	}
	if view, err := c.guard.View(c.request.Context()); err == nil { // the change is made, so the earlier state has to do otherwise
		c.state, c.whole = view.Visible, view.Whole
	}
	c.header.Set("Marathon-Deployment-Id", r.Deployment)
	if strings.HasPrefix(c.request.URL.Path, "/v2/groups") {
		c.broadcast("group_change_success", object{"groupId": c.id, "version": stamp(r.Time)}, access.GroupName(c.id))
	} else if d := ch.apps[c.id]; d != nil && d.pod == nil {
		c.broadcast("api_post_event", object{"uri": "/v2/apps" + d.ID, "appDefinition": d}, d.ID[1:])
	}
	if len(ch.Jobs)+len(ch.Stop)+len(ch.Kill) == 0 { // scripts wait for the end of a deployment even if it has nothing to do
		c.broadcast("deployment_success", (&deployment{id: r.Deployment, version: stamp(r.Time)}).event())
	}
	return c.withWarnings(ch, object{"deploymentId": r.Deployment, "version": stamp(r.Time)}), nil
}

// prepare completes a change's submission. It leaves out the apps that stay the same.
func (c *call) prepare(ch *change) error {
	c.applyDefaultNetwork(ch)
	if err := c.assignServicePorts(ch); err != nil {
		return err
	}
	maps.DeleteFunc(ch.apps, func(id string, d *definition) bool {
		j := c.app(id)
		same := j != nil && !ch.Restart && definitionOf(j.Current()).encode() == d.encode()
		if same {
			ch.Unchanged = append(ch.Unchanged, j.Name)
		} else if j != nil && scales(j, d) {
			ch.Scaled = append(ch.Scaled, j.Name)
		}
		return same
	})
	ids, members, groups := slices.Sorted(maps.Keys(ch.apps)), map[string][]string{}, groupsIn(job.Merge(c.whole.Notes, ch.Notes))
	for _, id := range ids {
		for _, above := range lineage(id) {
			members[above] = append(members[above], id[1:])
		}
	}
	size := 0
	for _, id := range ids {
		spec, err := c.specOf(ch, ch.apps[id])
		if err == nil {
			spec.After, err = predecessors(ch.apps[id], groups, members)
		}
		if err == nil {
			err = spec.Normalize()
		}
		if err != nil {
			return fmt.Errorf("%w (app %s)", err, id)
		}
		spec.DropDefaults(job.ImageDefaults(c.state.Job(spec.Name))) // foresee compares it with what is stored
		// A job can be several times larger than its definition, so don't make them all before the core refuses them.
		size += core.SizeOf(spec)
		if err := cmp.Or(core.CheckChange(len(ids), size), context.Cause(c.request.Context())); err != nil {
			return err
		}
		ch.Jobs = append(ch.Jobs, spec)
	}
	return c.claim(ch)
}

// specOf returns the job for an app of a change.
func (c *call) specOf(ch *change, d *definition) (job.Spec, error) {
	spec, err := d.spec(c.team.FrameworkRole())
	d.warnOfNames(&spec.Task, c.team.ResolvesNames(&spec.Task))
	ch.warn(d.ID, d.warnings...)
	if d.warnings = nil; err != nil && (ch.Restart || !c.onlyScales(d)) { // an earlier release may have accepted it
		return spec, err
	}
	// An earlier release may have made another task of the same definition. Scaling the app must not replace its tasks.
	if j := c.app(d.ID); j != nil && !ch.Restart {
		before, _ := definitionOf(j.Current()).spec(c.team.FrameworkRole()) // see above
		if sameJSON(before.Task, spec.Task) {
			spec.Task = j.Current().Spec.Task
		}
	}
	return spec, nil
}

// checkSecrets refuses apps whose secrets don't exist. The core doesn't see a dry run.
func (c *call) checkSecrets(ch *change) error {
	for _, spec := range ch.Jobs {
		for _, s := range spec.Task.AllSecrets() {
			if len(c.whole.Secrets[s.Name]) == 0 {
				return fmt.Errorf("%w (app /%s)", invalid("secrets", "the team has no secret %q; see `mezzo job secret --help`", s.Name), spec.Name)
			}
		}
	}
	return nil
}

// onlyScales reports whether a definition changes only the number of instances, to a valid one.
func (c *call) onlyScales(d *definition) bool {
	j := c.app(d.ID)
	return j != nil && !isPod(j) && d.Instances >= 0 && d.Instances <= job.MaxCount && scales(j, d)
}

// scales reports whether a definition is that of a job, except for the number of instances.
func scales(j *job.Job, d *definition) bool {
	before := definitionOf(j.Current())
	before.Instances = d.Instances
	return before.encode() == d.encode()
}

// sameJSON compares tasks as they would be stored, where an empty list is the same as none.
func sameJSON(a, b job.Task) bool {
	x, _ := json.Marshal(a) // they came from JSON
	y, _ := json.Marshal(b)
	return bytes.Equal(x, y)
}

// predecessors returns the jobs that an app waits for. As in Marathon, dependencies only order the apps of one deployment, which
// members has by app and by group.
func predecessors(d *definition, groups, members map[string][]string) ([]string, error) {
	dependencies, jobs := slices.Clone(d.Dependencies), map[string]bool{}
	for _, group := range lineage(path.Dir(d.ID)) {
		dependencies = append(dependencies, groups[group]...)
	}
	for _, id := range dependencies {
		for _, name := range members[id] {
			if jobs[name] = true; len(jobs) > maxDependencies {
				return nil, invalid("dependencies", "an app can wait for at most %d others; deploy those first", maxDependencies)
			}
		}
	}
	return slices.Sorted(maps.Keys(jobs)), nil
}

// claim checks that the change may touch its jobs, and makes it fail if somebody else changes them first.
func (c *call) claim(ch *change) error {
	for _, name := range append(each(ch.Jobs, func(s job.Spec) string { return s.Name }), ch.Stop...) {
		switch j := c.state.Job(name); {
		case j == nil:
			ch.Expect[name] = 0
		case !isApp(j):
			return refuse(http.StatusConflict, "%s is a job of `mezzo job`, not an app", name)
		case ch.apps["/"+name] != nil && isPod(j) != (ch.apps["/"+name].pod != nil):
			return refuse(http.StatusConflict, "/%s can't be both an app and a pod; delete it first, and wait until its tasks have ended", name)
		case c.deploying(c.state, j) && !c.flag("force"):
			r := refuse(http.StatusConflict, "App is locked by one or more deployments. Wait for /%s, or add ?force=true.", name)
			r.Deployments = []object{{"id": j.Deployment.ID}}
			return r
		default:
			ch.Expect[name] = j.Current().Number
		}
	}
	return nil
}

// checkTree refuses an ID that would be both an app and a group with apps.
func (c *call) checkTree(ch *change) error {
	all := maps.Clone(ch.apps)
	for _, j := range c.whole.Jobs() {
		if (scope{}).has(j) {
			all["/"+j.Name] = nil
		}
	}
	for _, name := range ch.Stop {
		delete(all, "/"+name)
	}
	for id := range all {
		for _, group := range lineage(path.Dir(id)) {
			if _, taken := all[group]; taken && (ch.apps[id] != nil || ch.apps[group] != nil) {
				return refuse(http.StatusConflict, "%s can't be both an app and the group of %s", group, id)
			}
		}
	}
	return nil
}

// assignServicePorts replaces the service ports that are 0. An app keeps those that it has.
func (c *call) assignServicePorts(ch *change) error {
	var missing []*int
	used := map[int]bool{}
	for _, id := range slices.Sorted(maps.Keys(ch.apps)) {
		var had []*int
		if j := c.app(id); j != nil {
			had = definitionOf(j.Current()).servicePorts()
		}
		ports := ch.apps[id].servicePorts()
		for n, p := range ports {
			if *p == 0 && n < len(had) && !slices.ContainsFunc(ports, func(other *int) bool { return *other == *had[n] }) {
				*p = *had[n]
			}
			if used[*p] = true; *p == 0 && !ch.apps[id].RequirePorts { // a required 0 is any port of the agent
				missing = append(missing, p)
			}
		}
	}
	if len(missing) == 0 {
		return nil
	}
	c.addServicePorts(used)
	for free := firstServicePort; len(missing) > 0; free++ {
		if free > lastServicePort {
			return invalid("portDefinitions", "all service ports from %d to %d are in use", firstServicePort, lastServicePort)
		}
		if !used[free] {
			*missing[0], missing = free, missing[1:]
		}
	}
	return nil
}

// addServicePorts adds those of all apps, also of the hidden ones.
func (c *call) addServicePorts(used map[int]bool) {
	for _, j := range c.whole.Jobs() {
		if !c.scope.has(j) {
			continue
		}
		for _, p := range definitionOf(j.Current()).servicePorts() {
			used[*p] = true
		}
	}
}

// foresee returns the actions of a change that is prepared.
func (c *call) foresee(ch *change) []action {
	actions := each(ch.Stop, func(name string) action { return action{stopApp, "/" + name}.forPod(isPod(c.state.Job(name))) })
	for _, s := range ch.Jobs {
		var before *job.Version
		if j := c.app("/" + s.Name); j != nil {
			before = j.Current()
			s.Task.ClusterNetwork = before.Spec.Task.ClusterNetwork // the scheduler sets it later
		}
		same := before != nil && !ch.Restart && reflect.DeepEqual(before.Spec.Task, s.Task) && slices.Equal(before.Spec.Constraints, s.Constraints) &&
			slices.Equal(before.Spec.OnlyRoles(), s.OnlyRoles())
		actions = append(actions, action{actionName(before, same), "/" + s.Name}.forPod(len(s.Task.Containers) > 0))
	}
	return actions
}
