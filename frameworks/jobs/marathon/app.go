package marathon

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// isApp reports whether a job belongs to this API. A pod does, too.
func isApp(j *job.Job) bool { return j.Current().Spec.Meta[job.AppKey] != "" }

// app returns the job of an app or a pod in the request's scope, or nil.
func (c *call) app(id string) *job.Job {
	if j := c.state.Job(id[1:]); j != nil && c.scope.has(j) {
		return j
	}
	return nil
}

// apps returns the jobs of all apps and pods in the request's scope that are below a group.
func (c *call) apps(group string) []*job.Job {
	return slices.DeleteFunc(c.state.Jobs(), func(j *job.Job) bool { return !c.scope.has(j) || !below("/"+j.Name, group) })
}

func noApp(id string) error { return refuse(http.StatusNotFound, "App '%s' does not exist", id) }

// withJob returns a handler for the app or the pod in the URL, which must exist.
func withJob(handle func(*call, *job.Job) (any, error)) func(*call) (any, error) {
	return func(c *call) (any, error) {
		if j := c.app(c.id); j != nil {
			return handle(c, j)
		}
		if c.scope.noApps {
			return nil, refuse(http.StatusNotFound, "Pod '%s' does not exist", c.id)
		}
		return nil, noApp(c.id)
	}
}

// appVersion is a definition as it was at some time.
type appVersion struct {
	*definition
	Version     string `json:"version"`
	VersionInfo object `json:"versionInfo"`
}

func versionOf(j *job.Job, v *job.Version) appVersion {
	configured := v
	for before := v; before != nil && before.Revision == v.Revision; before = j.Version(before.Number - 1) {
		configured = before
	}
	return appVersion{definitionOf(v), stamp(v.Time), object{"lastScalingAt": stamp(v.Time), "lastConfigChangeAt": stamp(configured.Time)}}
}

// appStatus is an app with what has become of it.
type appStatus struct {
	appVersion
	TasksStaged     int      `json:"tasksStaged"`
	TasksRunning    int      `json:"tasksRunning"`
	TasksHealthy    int      `json:"tasksHealthy"`
	TasksUnhealthy  int      `json:"tasksUnhealthy"`
	Deployments     []object `json:"deployments"`
	LastTaskFailure object   `json:"lastTaskFailure,omitempty"`
	// lists has the fields with an item for each task. Encoding 10,000 of them at once would take tens of megabytes.
	lists object
}

// embeds reports whether the request asks for a part of apps, as with embed=apps.tasks.
func (c *call) embeds(part string) bool {
	return slices.ContainsFunc(c.query["embed"], func(name string) bool { return strings.HasSuffix(name, part) })
}

func (c *call) statusOf(j *job.Job) appStatus {
	s := appStatus{appVersion: versionOf(j, j.Current()), Deployments: []object{}, lists: object{}}
	instances := c.state.Instances(j.Name)
	for _, i := range instances {
		s.count(j, i)
	}
	if c.deploying(c.state, j) {
		s.Deployments = []object{{"id": j.Deployment.ID}}
	}
	if c.deploying(c.state, j) && len(s.ReadinessChecks) > 0 && len(instances) > 0 && c.embeds(".readiness") {
		name := fmt.Sprintf("%.100s", s.ReadinessChecks[0].Name)
		s.lists["readinessCheckResults"] = lazily(instances, func(i *job.Instance) object {
			return object{"name": name, "taskId": i.ID, "ready": i.Phase == job.Running && i.Unmet&job.Ready == 0}
		})
	}
	if c.id == s.ID || c.embeds(".tasks") || c.embeds(".failures") {
		s.lists["tasks"] = lazily(c.withSuspended(j), func(i *job.Instance) task { return taskOf(j, i) })
	}
	if i := j.LastFailure; i != nil {
		s.LastTaskFailure = object{
			"appId": s.ID, "taskId": i.ID, "host": i.Host, "slaveId": i.Agent, "state": i.TaskState, "message": i.Message,
			"timestamp": stamp(i.Since), "version": taskOf(j, i).Version,
		}
	}
	return s
}

func (s *appStatus) count(j *job.Job, i *job.Instance) {
	if i.Phase == job.Starting {
		s.TasksStaged++
	}
	if i.Phase != job.Running {
		return
	}
	s.TasksRunning++
	switch checks := j.TaskOf(i).Health; {
	case len(checks) == 0:
	case isHealthy(i):
		s.TasksHealthy++
	case time.Since(i.Started) > checks[0].Grace.Value():
		s.TasksUnhealthy++
	}
}

func (c *call) listApps() (any, error) {
	selected, err := parseSelector(c.query.Get("label"))
	if err != nil {
		return nil, err
	}
	has := func(text, name string) bool {
		return strings.Contains(strings.ToLower(text), strings.ToLower(c.query.Get(name)))
	}
	jobs := slices.DeleteFunc(c.apps(c.id), func(j *job.Job) bool {
		t := j.Current().Spec.Task
		return !has("/"+j.Name, "id") || !has(t.Command, "cmd") || !selected.matches(t.Labels)
	})
	return object{"apps": lazily(jobs, c.statusOf)}, nil
}

func (c *call) getApp(j *job.Job) (any, error) {
	return object{"app": c.statusOf(j)}, nil
}

func (c *call) getVersions(j *job.Job) (any, error) {
	if c.item != "" {
		return findVersion(j, c.item)
	}
	stamps := each(j.Versions, func(v *job.Version) string { return stamp(v.Time) })
	slices.Reverse(stamps)
	return object{"versions": stamps}, nil
}

func findVersion(j *job.Job, name any) (appVersion, error) {
	for _, v := range slices.Backward(j.Versions) {
		if name == stamp(v.Time) {
			return versionOf(j, v), nil
		}
	}
	return appVersion{}, refuse(http.StatusNotFound, "App '/%s' does not exist in version %v", j.Name, name)
}

func idIn(fields object, group string) string {
	id, _ := fields["id"].(string)
	return resolve(group, id)
}

func (c *call) createApp() (any, error) {
	var fields object
	if err := c.read(&fields); err != nil {
		return nil, err
	}
	if c.id = idIn(fields, "/"); c.app(c.id) != nil {
		return nil, refuse(http.StatusConflict, "An app with id [%s] already exists.", c.id)
	}
	ch := newChange()
	if err := ch.add(c.id, fields, nil); err != nil {
		return nil, err
	}
	if answer, err := c.commit(ch); err != nil || c.app(c.id) == nil {
		return answer, err
	}
	c.status = http.StatusCreated
	c.header.Set("Location", "/v2/apps"+c.id)
	s := c.statusOf(c.app(c.id))
	s.Deployments = []object{{"id": c.app(c.id).Deployment.ID}} // scripts read it, even if it has already ended
	return s, nil
}

func (c *call) updateApp() (any, error) {
	var fields object
	if err := c.read(&fields); err != nil {
		return nil, err
	}
	ch := newChange()
	if err := c.update(ch, c.id, fields); err != nil {
		return nil, err
	}
	if c.app(c.id) == nil {
		c.status = http.StatusCreated
	}
	return c.commit(ch)
}

func (c *call) updateApps() (any, error) {
	var all []object
	if err := c.read(&all); err != nil {
		return nil, err
	}
	ch := newChange()
	for _, fields := range all {
		if err := c.update(ch, idIn(fields, "/"), fields); err != nil {
			return nil, err
		}
	}
	return c.commit(ch)
}

// update adds the result of a PUT or PATCH to a change. A version without other fields means to go back to it.
func (c *call) update(ch *change, id string, fields object) error {
	dropNulls(fields)
	delete(fields, "id")
	switch j, back := c.app(id), len(fields) == 1 && fields["version"] != nil; {
	case j == nil && (back || c.request.Method == http.MethodPatch):
		return noApp(id)
	case back:
		v, err := findVersion(j, fields["version"])
		if err != nil {
			return err
		}
		return ch.add(id, nil, v.definition)
	case j == nil || strings.EqualFold(c.query.Get("partialUpdate"), "false"):
		return ch.add(id, fields, nil)
	default:
		return ch.add(id, fields, definitionOf(j.Current()))
	}
}

func (c *call) restartApp(j *job.Job) (any, error) {
	ch := newChange(definitionOf(j.Current()))
	ch.Restart = true
	return c.commit(ch)
}

func (c *call) deleteApp(j *job.Job) (any, error) {
	ch := newChange()
	ch.Stop = []string{j.Name}
	return c.commit(ch)
}
