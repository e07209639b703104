package core

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

const (
	// proven is how long an instance must run for earlier failures to be forgotten.
	proven    = time.Minute
	keptEnded = 10
	// maxMessage limits a message, in bytes of JSON, because a job stores the messages of its ended instances and runs.
	maxMessage = 500
)

// Subscribed notes a new connection to the master.
func (c *Core) Subscribed(framework, region string) {
	c.out.Change.Framework, c.out.Revive, c.connected, c.region = &framework, true, c.now, region
	for _, n := range c.notices {
		n.offer, n.end = "", earlier(n.end, c.now.Add(patience)) // unless the master repeats it
	}
	c.touchAll(func(*entry) bool { return true })
}

// Disconnected notes that the master is lost. Deployments don't miss their deadlines because of that.
func (c *Core) Disconnected() { c.connected = time.Time{} }

// Update notes the status of a task. Tasks that aren't instances are killed.
func (c *Core) Update(s *mesos.TaskStatus) {
	c.noteRefusal(s)
	if pod, n := c.containerOf(s.GetTaskId().GetValue()); pod != nil {
		c.updateContainer(pod, n, s)
		return
	}
	i, phase := c.instances[s.GetTaskId().GetValue()], phaseOf(s)
	if i == nil {
		c.noteStranger(s.GetTaskId().GetValue(), phase.Active() && phase != job.Unreachable)
		if phase == job.Starting || phase == job.Running {
			c.out.Kill = append(c.out.Kill, Task{s.GetTaskId().GetValue(), s.GetAgentId().GetValue()})
		}
		return
	}
	if phase == job.Starting && !unreachable(i) {
		return // not worth storing
	}
	c.edit(i)
	if phase == job.Running && i.Started.IsZero() {
		i.Started = c.now // even if it's being killed
		c.noteUsed(i)
	} else if neverRan(i, s) {
		c.unsettle(i)
	}
	i.TaskState = s.GetState().String()
	if !i.Dismissed && i.Phase != job.Killing && (s.GetReason() != mesos.TaskStatus_REASON_RECONCILIATION || !phase.Active()) {
		i.Message = messageOf(c.jobs[i.Job].TaskOf(i), s)
	}
	switch {
	case !phase.Active():
		i.Message = cmp.Or(i.Message, shorten(s.GetMessage()), i.TaskState)
		c.end(i, phase)
	case phase == job.Unreachable && !live(i) && !c.mayWrite(c.jobs[i.Job], i):
		c.end(i, job.Lost)
	case live(i):
		c.enter(i, phase)
		c.observe(i, s)
		explainChecks(i, s.GetCheckStatus())
	}
}

// neverRan reports whether a status ends an instance that surely hasn't run. One that was out of touch may have.
func neverRan(i *job.Instance, s *mesos.TaskStatus) bool {
	return i.Started.IsZero() && !unreachable(i) && s.GetReason() != mesos.TaskStatus_REASON_RECONCILIATION && slices.Contains([]mesos.TaskState{
		mesos.TaskState_TASK_FAILED, mesos.TaskState_TASK_ERROR, mesos.TaskState_TASK_KILLED, mesos.TaskState_TASK_DROPPED,
	}, s.GetState())
}

// Trim removes what Update doesn't read from a status. An executor can put megabytes into each of these fields.
func Trim(s *mesos.TaskStatus) {
	ip, id, imageCheck := addressOf(s), containerID(s), hasImageCheck(s)
	s.Data, s.Labels, s.Limitation, s.ContainerStatus, s.Message = nil, nil, nil, nil, new(shorten(s.GetMessage()))
	if ip != "" {
		s.ContainerStatus = &mesos.ContainerStatus{NetworkInfos: []*mesos.NetworkInfo{{IpAddresses: []*mesos.NetworkInfo_IPAddress{{IpAddress: &ip}}}}}
	}
	if id != nil {
		s.ContainerStatus = &mesos.ContainerStatus{ContainerId: id, NetworkInfos: s.ContainerStatus.GetNetworkInfos()}
	}
	if imageCheck {
		s.Labels = &mesos.Labels{Labels: []*mesos.Label{{Key: new(job.ImageHealthLabel), Value: new("true")}}}
	}
}

func hasImageCheck(s *mesos.TaskStatus) bool {
	return slices.ContainsFunc(s.GetLabels().GetLabels(), func(l *mesos.Label) bool { return l.GetKey() == job.ImageHealthLabel && l.GetValue() == "true" })
}

// shorten returns a message as one short line. It's a copy, so that the rest doesn't stay in memory.
func shorten(message string) string { return beginning(job.OneLine(message), maxMessage) }

// beginning returns a copy of the longest prefix of text that fits in size bytes when it's stored as JSON.
func beginning(text string, size int) string {
	text = strings.ToValidUTF8(text[:min(len(text), size)], "")
	for at, r := range text {
		switch {
		case r == '"' || r == '\\' || r == '\n':
			size -= len(`\n`)
		case r < ' ' || strings.ContainsRune("<>&\u2028\u2029", r):
			size -= len(`\u0000`)
		default:
			size -= utf8.RuneLen(r)
		}
		if size < 0 {
			return strings.Clone(text[:at])
		}
	}
	return strings.Clone(text)
}

func phaseOf(s *mesos.TaskStatus) job.Phase {
	switch s.GetState() {
	case mesos.TaskState_TASK_STAGING, mesos.TaskState_TASK_STARTING:
		return job.Starting
	case mesos.TaskState_TASK_RUNNING:
		return job.Running
	case mesos.TaskState_TASK_KILLING:
		return job.Killing
	case mesos.TaskState_TASK_UNREACHABLE:
		return job.Unreachable
	case mesos.TaskState_TASK_FINISHED:
		return job.Succeeded
	case mesos.TaskState_TASK_FAILED, mesos.TaskState_TASK_ERROR, mesos.TaskState_TASK_KILLED:
		if s.GetReason() != mesos.TaskStatus_REASON_AGENT_DRAINING && refusalIn(s) == "" {
			return job.Failed
		}
	}
	return job.Lost
}

// likeAddress matches text that looks like an IP address. An executor could otherwise make us store any text, of any length.
var likeAddress = regexp.MustCompile(`^([0-9.]{7,15}|[[:xdigit:]]{0,4}:[[:xdigit:]:.]{1,40})$`)

// addressOf returns the task's first IP address, or "".
func addressOf(s *mesos.TaskStatus) string {
	if networks := s.GetContainerStatus().GetNetworkInfos(); len(networks) > 0 && len(networks[0].GetIpAddresses()) > 0 {
		if ip := networks[0].GetIpAddresses()[0].GetIpAddress(); likeAddress.MatchString(ip) {
			return ip
		}
	}
	return ""
}

// observe reads the address and the results of checks. What a status leaves out stays as it was.
func (c *Core) observe(i *job.Instance, s *mesos.TaskStatus) {
	i.IP = cmp.Or(addressOf(s), i.IP)
	noteContainer(i, s)
	if !i.ImageCheck && hasImageCheck(s) {
		i.ImageCheck = true
		c.meet(i, job.Healthy, s.GetHealthy())
	}
	if s.Healthy != nil {
		c.meet(i, job.Healthy, s.GetHealthy())
	}
	if check := c.jobs[i.Job].TaskOf(i).Ready; check != nil && s.CheckStatus != nil {
		passed := passes(check, s.GetCheckStatus())
		c.meet(i, job.Ready, passed || i.Hurried)
		i.Hurried = i.Hurried && !passed
	} else if s.CheckStatus != nil {
		i.Watched = resultOf(s.GetCheckStatus())
	}
}

// resultOf returns an Instance.Watched.
func resultOf(s *mesos.CheckStatusInfo) *int {
	switch {
	case s.Command != nil && s.Command.ExitCode != nil:
		return new(int(s.Command.GetExitCode()))
	case s.Http != nil && s.Http.StatusCode != nil:
		return new(int(s.Http.GetStatusCode()))
	case s.Tcp != nil && s.Tcp.Succeeded != nil:
		return new(rankOf(s.Tcp.GetSucceeded()))
	}
	return nil
}

func passes(check *job.Check, result *mesos.CheckStatusInfo) bool {
	switch code := int(result.GetHttp().GetStatusCode()); {
	case result.Command != nil:
		return result.Command.ExitCode != nil && result.Command.GetExitCode() == 0
	case result.Tcp != nil:
		return result.Tcp.GetSucceeded()
	case len(check.Statuses) > 0:
		return slices.Contains(check.Statuses, code)
	default:
		return code >= 200 && code < 400
	}
}

// Probed notes the result of a check that the scheduler has made. A fatal problem ends the instance.
func (c *Core) Probed(id string, condition job.Condition, problem string, fatal bool) {
	i := c.instances[id]
	if i == nil || i.Phase != job.Running {
		return
	}
	c.edit(i)
	i.Hurried = i.Hurried || condition&i.Unmet == job.Ready
	c.meet(i, condition, problem == "")
	if fatal || i.Unmet&(job.Ready|job.Healthy)&^condition == 0 { // the agent gives its reason only once
		i.Message = shorten(problem)
	}
	if fatal {
		c.kill(i)
	}
}

// live reports whether an instance is meant to go on.
func live(i *job.Instance) bool {
	return i.Phase == job.Starting || i.Phase == job.Running || i.Phase == job.Unreachable
}

// edit must be called before an instance is modified.
func (c *Core) edit(i *job.Instance) {
	if _, noted := c.edited[i.ID]; !noted {
		c.edited[i.ID] = job.Event{Time: c.now, Job: i.Job, Instance: i, Before: new(*i)}
	}
	c.touch(c.jobs[i.Job])
}

func (c *Core) enter(i *job.Instance, phase job.Phase) {
	if i.Phase == phase {
		return
	}
	c.edit(i)
	c.jobs[i.Job].passOnReplaced(i, phase)
	i.Phase, i.Since = phase, c.now
	c.noteReady(i)
}

func (c *Core) meet(i *job.Instance, condition job.Condition, met bool) {
	c.edit(i)
	if i.Unmet |= condition; met {
		i.Unmet &^= condition
	}
	c.noteReady(i)
}

func (c *Core) noteReady(i *job.Instance) {
	if i.Phase != job.Running || i.Unmet != 0 {
		i.Ready, i.WasReady = time.Time{}, i.WasReady || !i.Ready.IsZero() && i.Phase == job.Running
	} else if i.Ready.IsZero() {
		i.Ready = c.now
	}
}

// dismiss ends an instance that is no longer needed. One that may have requests gets time to finish them.
func (c *Core) dismiss(i *job.Instance, why string) {
	if live(i) && c.spend(c.jobs[i.Job]) {
		c.dismissNow(i, why)
	}
}

func (c *Core) dismissNow(i *job.Instance, why string) {
	c.edit(i)
	i.Dismissed, i.Message = true, why
	switch {
	case i.Phase == job.Unreachable && !c.mayWrite(c.jobs[i.Job], i):
		c.end(i, job.Lost)
	case i.Serving() && len(i.Ports) > 0 && !c.jobs[i.Job].VersionOf(i).Spec.Gang:
		c.enter(i, job.Draining)
	default:
		c.kill(i)
	}
}

func (c *Core) kill(i *job.Instance) {
	c.enter(i, job.Killing)
	for _, id := range i.TaskIDs() {
		c.out.Kill = append(c.out.Kill, Task{id, i.Agent})
	}
}

// watchInstances acts on instances whose time is up.
func (c *Core) watchInstances(e *entry) {
	s := e.spec()
	drain, timeout := s.Update.Drain.Value(), s.Restart.Timeout.Value()
	for _, i := range e.instances {
		switch c.watchAnchored(e, i); {
		case i.Phase == job.Draining && c.due(e, i.Since.Add(drain)) && c.spend(e):
			c.kill(i)
		case i.Phase.Active() && unreachable(i):
			c.watchUnreachable(e, i)
		case i.Phase == job.Running && timeout > 0 && c.due(e, i.Started.Add(timeout)) && c.spend(e):
			c.kill(i)
			i.Message = "it took longer than the timeout of " + timeout.String()
		}
	}
}

// end removes an instance.
func (c *Core) end(i *job.Instance, phase job.Phase) {
	e := c.jobs[i.Job]
	if i.Dismissed {
		phase = job.Stopped
	} else if phase == job.Succeeded && e.spec().Type != job.Batch {
		phase = job.Failed
	}
	c.enter(i, phase)
	delete(c.instances, i.ID)
	c.noteFreed(e, i)
	c.removeWriter(i, e.TaskOf(i))
	// Keep the job small: users only see the first port.
	kept := new(*i)
	kept.Ports = slices.Clone(i.Ports[:min(len(i.Ports), 1)])
	e.Ended, e.revived = last(append(e.Ended, kept), keptEnded), false
	if phase == job.Failed || phase == job.Lost {
		e.LastFailure, e.move = kept, move{} // its replacement can go anywhere
		_, refused := c.refusals[i.Agent]
		if (i.Revision == e.Current().Revision || e.Deployment.Phase != job.Running) && (phase == job.Lost && !refused || phase == job.Failed && !e.inArray(i)) {
			c.backOff(e, i)
		}
	}
	if phase == job.Failed && i.Revision == e.Current().Revision && e.Deployment.Phase.Active() {
		e.Deployment.Failures++
	}
	if run := e.LastRun(); e.inArray(i) {
		c.countInArray(e, i)
	} else if run.Phase == job.Running && run.Number == i.Run {
		if e.Version(run.Version).Spec.Gang {
			c.countMember(e, i)
		} else {
			c.countAttempt(e, i)
		}
	}
}

// backOff delays launches if replacements fail, too. Instances that were launched together count once.
func (c *Core) backOff(e *entry, i *job.Instance) {
	if i.Launched.Before(e.NotBefore) {
		return
	}
	if !i.Started.IsZero() && c.now.Sub(i.Started) >= proven {
		e.Failures = 0
	}
	e.Failures++
	e.NotBefore = c.now.Add(delayAfter(e.Failures, e.spec().Restart))
}
