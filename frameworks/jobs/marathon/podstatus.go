package marathon

import (
	"cmp"
	"slices"
	"strconv"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

func timed(since time.Time, status object) object {
	status["statusSince"], status["lastUpdated"], status["lastChanged"] = stamp(since), stamp(since), stamp(since)
	return status
}

func (c *call) podStatus(j *job.Job) object {
	instances, since, stable := c.withSuspended(j), j.Current().Time, 0
	for _, i := range instances {
		if since = slices.MaxFunc([]time.Time{since, i.Since, i.Ready}, time.Time.Compare); isHealthy(i) {
			stable++
		}
	}
	status := "DEGRADED"
	if stable >= *j.Current().Spec.Count {
		status = "STABLE"
	}
	pods := map[*job.Version]*pod{}
	return timed(since, object{
		"id": "/" + j.Name, "spec": currentPod(j), "status": status, "message": cmp.Or(c.team.Problem(), j.Waiting),
		"terminationHistory": lazily(j.Ended, termination),
		"instances": lazily(instances, func(i *job.Instance) object {
			v := cmp.Or(launchedAs(j, i), j.VersionOf(i))
			if pods[v] == nil {
				pods[v] = podOf(v)
			}
			return instanceStatus(j, i, v, pods[v], c.team.FrameworkRole())
		}),
	})
}

func instanceStatus(j *job.Job, i *job.Instance, v *job.Version, p *pod, role string) object {
	status := "DEGRADED"
	switch {
	case !i.Phase.Active():
		status = "TERMINAL"
	case i.Phase == job.Starting:
		status = "STAGING"
	case isHealthy(i):
		status = "STABLE"
	}
	t, networks, containers := &v.Spec.Task, []object{}, []object{}
	if i.IP != "" {
		networks = []object{{"name": p.Networks[0].Name, "addresses": []string{i.IP}}}
	}
	for n, s := range i.Containers[:min(len(i.Containers), len(p.Containers))] {
		containers = append(containers, containerStatus(i, s, &p.Containers[n]))
	}
	return timed(cmp.Or(i.Since, i.Launched), object{
		"id": i.ID, "status": status, "message": i.Message, "agentHostname": i.Host, "agentId": i.Agent, "role": role, "conditions": []object{},
		"resources": resources{t.CPUs, t.Mem, t.Disk, t.GPUs}, "networks": networks, "containers": containers,
		"specReference": "/v2/pods" + p.ID + "::versions/" + p.Version,
		"localVolumes":  append([]localVolume{}, localVolumesOf(j, i)...),
	})
}

func containerStatus(i *job.Instance, s job.ContainerState, c *podContainer) object {
	conditions, checked := []object{}, ""
	if h := c.HealthCheck; h != nil {
		condition := object{"name": "healthy", "value": "false", "reason": "health-unreported-by-mesos", "lastUpdated": stamp(s.Since), "lastChanged": stamp(s.Since)}
		if s.Healthy != nil {
			condition["value"], condition["reason"] = strconv.FormatBool(*s.Healthy), "health-reported-by-mesos"
			checked = cmp.Or(h.HTTP, h.TCP, &checkedEndpoint{}).Endpoint
		}
		conditions = append(conditions, condition)
	}
	return timed(s.Since, object{
		"name": s.Name, "status": s.TaskState, "containerId": i.TaskID(s.Name), "resources": c.Resources, "conditions": conditions,
		"endpoints": each(c.Endpoints, func(e endpoint) object {
			status := object{"name": e.Name}
			if n := slices.IndexFunc(i.Ports, func(p job.BoundPort) bool { return p.Name == e.Name }); n >= 0 {
				status["allocatedHostPort"] = i.Ports[n].Number
			}
			if e.Name == checked {
				status["healthy"] = s.Healthy
			}
			return status
		}),
	})
}

func termination(i *job.Instance) object {
	return object{
		"instanceID": i.ID, "startedAt": stamp(cmp.Or(i.Started, i.Launched)), "terminatedAt": stamp(i.Since), "message": i.Message,
		"containers": each(i.Containers, func(s job.ContainerState) object {
			return object{"containerId": i.TaskID(s.Name), "lastKnownState": s.TaskState}
		}),
	}
}

// conditionOf returns Marathon's name for an instance's phase.
func conditionOf(i *job.Instance) string {
	return map[job.Phase]string{
		job.Starting: "Staging", job.Running: "Running", job.Draining: "Killing", job.Killing: "Killing", job.Unreachable: "Unreachable",
		job.Succeeded: "Finished", job.Failed: "Failed", job.Stopped: "Killed", job.Lost: "Gone",
	}[i.Phase]
}

// killedInstance describes an instance as it was before a request to kill it.
func killedInstance(j *job.Job, i *job.Instance) object {
	version, tasks := taskOf(j, i).Version, object{}
	for _, s := range i.Containers {
		tasks[i.TaskID(s.Name)] = object{
			"taskId": i.TaskID(s.Name), "runSpecVersion": version,
			"status": object{"stagedAt": stamp(i.Launched), "condition": object{"str": conditionOf(&job.Instance{Phase: s.Phase})}},
		}
	}
	return object{
		"instanceId": object{"idString": i.ID}, "agentInfo": object{"host": i.Host, "agentId": i.Agent, "attributes": []object{}},
		"state": object{"condition": object{"str": conditionOf(i)}, "since": stamp(cmp.Or(i.Since, i.Launched))}, "tasksMap": tasks, "runSpecVersion": version,
	}
}

// podChanged adds the events for a change to a pod's instance. t is the instance in Marathon's format.
func (s *stream) podChanged(t task, before *job.Instance, e job.Event) {
	i := e.Instance
	for n, c := range i.Containers {
		if n >= len(before.Containers) || before.Containers[n].TaskState != c.TaskState {
			s.add("status_update_event", e.Time, object{
				"appId": t.AppID, "taskId": i.TaskID(c.Name), "slaveId": t.SlaveID, "taskStatus": c.TaskState, "message": i.Message,
				"host": t.Host, "ipAddresses": t.IPAddresses, "ports": t.Ports, "version": t.Version,
			})
		}
	}
	if conditionOf(i) != conditionOf(before) {
		s.add("instance_changed_event", e.Time, object{
			"instanceId": i.ID, "runSpecId": t.AppID, "runSpecVersion": t.Version, "condition": conditionOf(i), "agentId": i.Agent, "host": i.Host,
		})
	}
	if isHealthy(i) != isHealthy(before) {
		s.add("instance_health_changed_event", e.Time, object{"instanceId": i.ID, "runSpecId": t.AppID, "runSpecVersion": t.Version, "healthy": isHealthy(i)})
	}
}
