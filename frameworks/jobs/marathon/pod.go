package marathon

import (
	"encoding/json"
	"net"
	"net/http"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

func podRoutes() []route {
	return []route{
		at(`pods`, methods{"HEAD": func(*call) (any, error) { return "", nil }, "GET": (*call).listPods, "POST": (*call).createPod}),
		at(`pods/?::status`, methods{"GET": func(c *call) (any, error) { return lazily(c.apps("/"), c.podStatus), nil }}),
		at(`pods(/.+?)/?::status`, methods{"GET": withJob(func(c *call, j *job.Job) (any, error) { return c.podStatus(j), nil })}),
		at(`pods(/.+?)/?::versions(?:/([^/]+))?`, methods{"GET": withJob((*call).getPodVersions)}),
		at(`pods(/.+?)/?::instances(?:/([^/]+))?`, methods{"DELETE": withJob((*call).killPodInstances)}),
		at(`pods(/.+)`, methods{
			"GET": withJob(func(_ *call, j *job.Job) (any, error) { return currentPod(j), nil }), "PUT": (*call).updatePod, "DELETE": withJob((*call).deletePod),
		}),
	}
}

// scope says whether a request covers the team's apps, its pods, or both. Requests for groups, deployments and the queue cover both.
type scope struct{ noApps, noPods bool }

func scopeOf(path string) scope {
	return scope{strings.HasPrefix(path, "/v2/pods"), strings.HasPrefix(path, "/v2/apps") || strings.HasPrefix(path, "/v2/tasks")}
}

// has reports whether j is an app or pod in this scope. A deleted job is excluded at once, even if its tasks are still stopping.
func (s scope) has(j *job.Job) bool {
	return isApp(j) && !j.Stopped && (isPod(j) && !s.noPods || !isPod(j) && !s.noApps)
}

func currentPod(j *job.Job) *pod { return podOf(j.Current()) }

func (c *call) listPods() (any, error) { return lazily(c.apps("/"), currentPod), nil }

func (c *call) createPod() (any, error) {
	var fields object
	if err := c.read(&fields); err != nil {
		return nil, err
	}
	if c.id = idIn(fields, "/"); c.app(c.id) != nil && !c.flag("force") {
		return nil, refuse(http.StatusConflict, "A pod with id [%s] already exists.", c.id)
	}
	c.status = http.StatusCreated
	return c.deployPod(fields, "pod_created_event")
}

// updatePod replaces all of a pod's definition, or creates the pod.
func (c *call) updatePod() (any, error) {
	var fields object
	if err := c.read(&fields); err != nil {
		return nil, err
	}
	if fields["id"] != nil && idIn(fields, "/") != c.id {
		return nil, refuse(http.StatusBadRequest, "The pod's id %s isn't %s, as in the URL", idIn(fields, "/"), c.id)
	}
	return c.deployPod(fields, "pod_updated_event")
}

func (c *call) deployPod(fields object, event string) (any, error) {
	ch := newChange()
	if err := ch.addPod(c.id, fields); err != nil {
		return nil, err
	}
	if answer, err := c.commitPod(ch, event); err != nil || c.flag("dryRun") || c.app(c.id) == nil {
		return answer, err
	}
	c.header.Set("Location", "/v2/pods"+c.id)
	return currentPod(c.app(c.id)), nil
}

func (ch *change) addPod(id string, fields object) error {
	return ch.addParsed(id, fields, parsePod)
}

func (c *call) commitPod(ch *change, event string) (any, error) {
	answer, err := c.commit(ch)
	if err == nil && !c.flag("dryRun") {
		client, _, _ := net.SplitHostPort(c.request.RemoteAddr)
		c.broadcast(event, object{"clientIp": client, "uri": "/v2/pods" + c.id}, c.id[1:])
	}
	return answer, err
}

func (c *call) deletePod(j *job.Job) (any, error) {
	ch := newChange()
	ch.Stop, c.status = []string{j.Name}, http.StatusAccepted
	return c.commitPod(ch, "pod_deleted_event")
}

func (c *call) getPodVersions(j *job.Job) (any, error) {
	stamps := []string{}
	for _, v := range slices.Backward(j.Versions) {
		if stamps = append(stamps, stamp(v.Time)); stamp(v.Time) == c.item {
			return podOf(v), nil
		}
	}
	if c.item != "" {
		return nil, refuse(http.StatusNotFound, "Pod '%s' does not exist in version %s", c.id, c.item)
	}
	return stamps, nil
}

// killPodInstances kills the instance named in the URL, or the instances listed in the body.
func (c *call) killPodInstances(j *job.Job) (any, error) {
	ids := []string{c.item}
	if c.item == "" {
		if err := c.read(&ids); err != nil {
			return nil, err
		}
	}
	slices.Sort(ids)
	chosen := slices.DeleteFunc(c.withSuspended(j), func(i *job.Instance) bool {
		_, found := slices.BinarySearch(ids, i.ID)
		return !found
	})
	if c.item != "" && len(chosen) == 0 {
		return nil, refuse(http.StatusNotFound, "Instance '%s' does not exist", c.item)
	}
	if _, err := c.kill(chosen); err != nil {
		return nil, err
	}
	if c.item != "" {
		return killedInstance(j, chosen[0]), nil
	}
	return lazily(chosen, func(i *job.Instance) object { return killedInstance(j, i) }), nil
}

func (a action) forPod(pod bool) action {
	if pod {
		a.Action = strings.Replace(a.Action, "Application", "Pod", 1)
	}
	return a
}

func (a action) isForPod() bool { return strings.HasSuffix(a.Action, "Pod") }

func (a action) MarshalJSON() ([]byte, error) {
	if a.isForPod() {
		return json.Marshal(map[string]string{"action": a.Action, "pod": a.App})
	}
	return json.Marshal(map[string]string{"action": a.Action, "app": a.App})
}

// affected returns the IDs of a deployment's pods if pods is true, and otherwise the IDs of its apps.
func (d *deployment) affected(pods bool) []string {
	return each(slices.DeleteFunc(slices.Clone(d.actions), func(a action) bool { return a.isForPod() != pods }), func(a action) string { return a.App })
}
