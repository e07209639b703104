package marathon

import (
	"cmp"
	"fmt"
	"math"
	"net/http"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

type task struct {
	ID                 string         `json:"id"`
	AppID              string         `json:"appId"`
	SlaveID            string         `json:"slaveId"`
	Host               string         `json:"host"`
	IPAddresses        []ipAddress    `json:"ipAddresses"`
	Ports              []int          `json:"ports"`
	ServicePorts       []*int         `json:"servicePorts,omitzero"`
	State              string         `json:"state"`
	StagedAt           string         `json:"stagedAt"`
	StartedAt          string         `json:"startedAt,omitempty"`
	Version            string         `json:"version"`
	HealthCheckResults []healthResult `json:"healthCheckResults,omitempty"`
	LocalVolumes       []localVolume  `json:"localVolumes,omitempty"`
	CheckResult        object         `json:"checkResult,omitempty"`
}

type ipAddress struct {
	IPAddress string `json:"ipAddress"`
	Protocol  string `json:"protocol"`
}

type healthResult struct {
	Alive bool `json:"alive"`
}

// stateOf returns an instance's state. One that drains counts as being killed, so that load balancers drop it in time.
func stateOf(i *job.Instance) string {
	if i.Phase == job.Draining || i.Phase == job.Killing {
		return "TASK_KILLING"
	}
	return i.TaskState
}

// isHealthy reports whether an instance runs and passes all health checks, whose conditions are the highest bits.
func isHealthy(i *job.Instance) bool { return i.Phase == job.Running && i.Unmet < job.Healthy }

// taskOf describes an instance. Its job may be nil.
func taskOf(j *job.Job, i *job.Instance) task {
	t := task{
		ID: i.ID, AppID: "/" + i.Job, SlaveID: i.Agent, Host: i.Host, State: stateOf(i), StagedAt: stamp(i.Launched), StartedAt: stamp(i.Started),
		Ports: each(i.Ports, func(p job.BoundPort) int { return p.Number }), IPAddresses: []ipAddress{}, LocalVolumes: localVolumesOf(j, i),
	}
	if strings.Contains(i.IP, ":") {
		t.IPAddresses = []ipAddress{{i.IP, "IPv6"}}
	} else if i.IP != "" {
		t.IPAddresses = []ipAddress{{i.IP, "IPv4"}}
	}
	if v := launchedAs(j, i); v != nil {
		t.Version, t.CheckResult = stamp(v.Time), checkResult(v.Spec.Task.Watch, i.Watched)
		for n := range v.Spec.Task.Health {
			t.HealthCheckResults = append(t.HealthCheckResults, healthResult{i.Phase == job.Running && i.Unmet&(job.Healthy<<n) == 0})
		}
	}
	return t
}

// launchedAs returns an instance's version, or the next one like it if that is forgotten. It may return nil.
func launchedAs(j *job.Job, i *job.Instance) *job.Version {
	if j != nil {
		if n := slices.IndexFunc(j.Versions, func(v *job.Version) bool { return v.Number >= i.Version && v.Revision == i.Revision }); n >= 0 {
			return j.Versions[n]
		}
	}
	return nil
}

// listTasks lists the tasks of an app, of a group if the ID ends with *, or of all apps.
func (c *call) listTasks() (any, error) {
	jobs := []*job.Job{c.app(c.id)}
	if c.id == "/" || path.Base(c.id) == "*" {
		jobs = c.apps(path.Dir(c.id))
	} else if jobs[0] == nil {
		return nil, noApp(c.id)
	}
	if c.request.Header.Get("Accept") == "text/plain" {
		return lines(func(o *output) {
			for _, j := range jobs {
				c.endpoints(o, j)
			}
		}), nil
	}
	states := map[string]bool{}
	for _, status := range slices.Concat(c.query["status"], c.query["status[]"]) {
		states["TASK_"+strings.ToUpper(status)] = true
	}
	return object{"tasks": lazy(func(yield func(any) bool) {
		for _, j := range jobs {
			ports := servicePortsOf(j)
			for _, i := range c.withSuspended(j) {
				t := taskOf(j, i)
				if t.ServicePorts = ports; (len(states) == 0 || states[t.State]) && !yield(t) {
					return
				}
			}
		}
	})}, nil
}

// servicePortsOf returns the service ports that have a host port.
func servicePortsOf(j *job.Job) []*int {
	d := definitionOf(j.Current())
	d.Container.PortMappings = slices.DeleteFunc(d.Container.PortMappings, func(p portMapping) bool { return p.HostPort == nil })
	ports := d.servicePorts()
	return ports[:min(len(ports), len(j.Current().Spec.Task.Ports))]
}

// endpoints writes a line for each service port, for scripts that configure load balancers.
func (c *call) endpoints(o *output, j *job.Job) {
	instances := c.state.Instances(j.Name)
	for n, number := range servicePortsOf(j) {
		o.text(fmt.Sprintf("%s\t%d\t", strings.ReplaceAll(j.Name, "/", "_"), *number))
		for _, i := range instances {
			if o.err == nil && i.Serving() && n < len(i.Ports) {
				o.text(fmt.Sprintf("%s:%d\t", i.Host, i.Ports[n].Number))
			}
		}
		o.text("\n")
	}
}

func (c *call) killAppTasks(j *job.Job) (any, error) {
	host := cmp.Or(c.query.Get("host"), "*")
	chosen := slices.DeleteFunc(c.withSuspended(j), func(i *job.Instance) bool {
		return c.item != "" && i.ID != c.item || host != "*" && i.Host != host
	})
	if c.item != "" && len(chosen) == 0 {
		return nil, refuse(http.StatusNotFound, "Task '%s' does not exist", c.item)
	}
	return c.kill(chosen)
}

func (c *call) killTasks() (any, error) {
	var body struct{ IDs []string }
	if err := c.read(&body); err != nil {
		return nil, err
	}
	slices.Sort(body.IDs)
	var chosen []*job.Instance
	for _, j := range c.apps("/") {
		for _, i := range c.withSuspended(j) {
			if _, found := slices.BinarySearch(body.IDs, i.ID); found {
				chosen = append(chosen, i)
			}
		}
	}
	return c.kill(chosen)
}

// kill ends instances. They're replaced, unless the request has scale=true.
func (c *call) kill(chosen []*job.Instance) (any, error) {
	ch, tasks := newChange(), []task{}
	if err := c.addWipes(ch, chosen); err != nil {
		return nil, err
	}
	for _, i := range chosen {
		j := c.state.Job(i.Job)
		t := taskOf(j, i)
		if tasks = append(tasks, t); t.State == "TASK_KILLING" || !i.Phase.Active() { // a repeated request must not scale twice
			continue
		}
		if ch.Kill = append(ch.Kill, i.ID); c.flag("scale") {
			d, err := ch.reuse(j.Current())
			if err != nil {
				return nil, err
			}
			d.Instances = max(0, d.Instances-1)
		}
	}
	switch answer, err := c.commit(ch); {
	case err != nil || c.flag("scale"):
		return answer, err
	case c.item != "":
		return object{"task": tasks[0]}, nil
	}
	return object{"tasks": lazily(tasks, func(t task) task { return t })}, nil
}

// listQueue lists the apps that lack tasks. The field "reason" is our own.
func (c *call) listQueue() (any, error) {
	// The package marathon for Python fails on fields that it doesn't know. Unlike scripts that use its HTTP library, it gives a GET a Content-Type.
	strict := strings.HasPrefix(c.request.UserAgent(), "python-requests/") && c.request.Header.Get("Content-Type") != ""
	missing := func(j *job.Job) int {
		return j.Wanted - len(slices.DeleteFunc(c.state.Instances(j.Name), func(i *job.Instance) bool { return i.Dismissed || i.Revision != j.Current().Revision }))
	}
	return object{"queue": lazily(slices.DeleteFunc(c.apps("/"), func(j *job.Job) bool { return missing(j) <= 0 }), func(j *job.Job) object {
		left := math.Ceil(max(0, time.Until(j.NotBefore).Seconds()))
		reason := cmp.Or(c.team.Problem(), j.Waiting)
		item := object{
			"app": versionOf(j, j.Current()), "count": missing(j), "since": stamp(j.Current().Time),
			"delay": object{"timeLeftSeconds": int(left), "overdue": left == 0}, "processedOffersSummary": object{"reason": reason},
		}
		if isPod(j) {
			item["pod"] = currentPod(j)
			delete(item, "app")
		}
		if !strict {
			item["reason"] = reason
		}
		return item
	})}, nil
}

func (c *call) resetDelay(j *job.Job) (any, error) {
	c.status = http.StatusNoContent
	return "", c.guard.ResetDelay(c.request.Context(), j.Name)
}
