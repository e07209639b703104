package core

import (
	"cmp"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/pull"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/step"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/container/jobproto"
	"github.com/mezzo-cluster/mezzo/internal/container/pullonly"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// Update applies a task's status update. It kills tasks that don't belong to a known instance.
func (c *Core) Update(s *mesos.TaskStatus) {
	if reason := refusalIn(s); reason != "" {
		c.Fleet.Refuse(s.GetAgentId().GetValue(), reason)
	}
	if job.IsPull(s.GetTaskId().GetValue()) {
		updatePull(c.Queue.Pulls, s)
		return
	}
	if done := c.noteHolders(s); done {
		return
	}
	c.noteReported(s)
	c.noteKill(s)
	c.noteTakeBack(s)
	if pod, n := c.containerOf(s.GetTaskId().GetValue()); pod != nil {
		c.updateContainer(pod, n, s)
		return
	}
	i, phase := c.cache.Instances[s.GetTaskId().GetValue()], phaseOf(s)
	if i == nil {
		c.noteStranger(s)
		if phase == job.Starting || phase == job.Running || phase == job.Killing { // kill an unknown task, or it would keep its permissions
			c.Out.Kill = append(c.Out.Kill, step.Task{ID: s.GetTaskId().GetValue(), Agent: s.GetAgentId().GetValue()})
		}
		return
	}
	if phase == job.Starting && !job.OutOfTouch(i) {
		return // the change to Starting isn't worth a write to the store
	}
	c.cache.Edit(i)
	c.noteImageVolumes(i, s)
	if phase == job.Running {
		c.noteDigest(i, c.cache.Jobs[i.Job].TaskOf(i), s)
	}
	if phase == job.Running && i.Started.IsZero() {
		i.Started = c.Now // set even if the instance is being killed
		c.cache.NoteStarted(i)
		c.volumes.NoteStarted(i, c.cache.Jobs[i.Job].TaskOf(i))
	} else if neverRan(i, s) {
		c.volumes.Unsettle(i, c.cache.Jobs[i.Job].TaskOf(i))
	}
	i.TaskState = s.GetState().String()
	if !i.Dismissed && i.Phase != job.Killing && (s.GetReason() != mesos.TaskStatus_REASON_RECONCILIATION || !phase.Active()) {
		i.Message = messageOf(c.cache.Jobs[i.Job].TaskOf(i), s)
	}
	switch {
	case !phase.Active():
		i.Message = cmp.Or(i.Message, job.Shorten(s.GetMessage()), i.TaskState)
		c.cache.End(i, phase)
		c.awaitKill(i, s)
	case phase == job.Unreachable && !job.Live(i) && !c.cache.MustAwait(i):
		c.cache.End(i, job.Lost)
	case job.Live(i):
		c.cache.Enter(i, phase)
		c.observe(i, s)
		explainChecks(i, s.GetCheckStatus())
	}
}

// updatePull applies the status of a task that only pulls an image.
func updatePull(pulls *pull.Pulls, s *mesos.TaskStatus) {
	id, phase := s.GetTaskId().GetValue(), phaseOf(s)
	_, cause, noImage := strings.Cut(s.GetMessage(), pullonly.Failed)
	if !phase.Active() || phase == job.Unreachable {
		pulls.Answered(id, answerIn(s))
	}
	switch {
	case phase.Active() && phase != job.Unreachable:
	case phase == job.Failed && noImage:
		pulls.Ended(id, job.Failed, cause)
	case phase == job.Lost, phase == job.Unreachable, s.GetState() == mesos.TaskState_TASK_KILLED,
		s.GetReason() == mesos.TaskStatus_REASON_RECONCILIATION: // the result isn't known
		pulls.Ended(id, job.Lost, "the task that pulls the image was lost")
	default:
		pulls.Ended(id, job.Stopped, "")
	}
}

// neverRan reports whether a status shows that an instance ended without ever running. An instance that was unreachable may have run.
func neverRan(i *job.Instance, s *mesos.TaskStatus) bool {
	return i.Started.IsZero() && !job.OutOfTouch(i) && s.GetReason() != mesos.TaskStatus_REASON_RECONCILIATION && slices.Contains([]mesos.TaskState{
		mesos.TaskState_TASK_FAILED, mesos.TaskState_TASK_ERROR, mesos.TaskState_TASK_KILLED, mesos.TaskState_TASK_DROPPED,
	}, s.GetState())
}

// Trim clears the status fields that Update doesn't read, because an executor can put megabytes into each of them.
func Trim(s *mesos.TaskStatus) {
	ip, id, imageCheck := addressOf(s), containerID(s), hasImageCheck(s)
	paths, digest := imageVolumesIn(s), digestIn(s)
	s.Data, s.Labels, s.Limitation, s.ContainerStatus, s.Message = nil, nil, nil, nil, new(job.Shorten(s.GetMessage()))
	if ip != "" {
		s.ContainerStatus = &mesos.ContainerStatus{NetworkInfos: []*mesos.NetworkInfo{{IpAddresses: []*mesos.NetworkInfo_IPAddress{{IpAddress: &ip}}}}}
	}
	if id != nil {
		s.ContainerStatus = &mesos.ContainerStatus{ContainerId: id, NetworkInfos: s.ContainerStatus.GetNetworkInfos()}
	}
	if imageCheck {
		s.Labels = &mesos.Labels{Labels: []*mesos.Label{{Key: new(job.ImageHealthLabel), Value: new("true")}}}
	}
	if len(paths) > 0 {
		list, _ := json.Marshal(paths) // can't fail: paths are strings
		s.Labels = &mesos.Labels{Labels: append(s.GetLabels().GetLabels(), &mesos.Label{Key: new(job.ImageVolumesLabel), Value: new(string(list))})}
	}
	if digest != "" {
		s.Labels = &mesos.Labels{Labels: append(s.GetLabels().GetLabels(), &mesos.Label{Key: new(jobproto.ImageDigestLabel), Value: &digest})}
	}
}

func hasImageCheck(s *mesos.TaskStatus) bool {
	return slices.ContainsFunc(s.GetLabels().GetLabels(), func(l *mesos.Label) bool { return l.GetKey() == job.ImageHealthLabel && l.GetValue() == "true" })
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

// killMargin is how long an agent may take to receive a kill request and to clean up.
const killMargin = 5 * time.Second

// awaitKill delays the replacement of an at_most_one instance if the master, not the agent, reported its end. That happens in a teardown,
// or when an operator marks the agent as gone. The agent has then only begun to kill the task, so the task may still be running.
func (c *Core) awaitKill(i *job.Instance, s *mesos.TaskStatus) {
	e := c.cache.Jobs[i.Job]
	if e.Spec().AtMostOne && s.GetSource() == mesos.TaskStatus_SOURCE_MASTER && phaseOf(s) == job.Lost && !i.Started.IsZero() {
		e.Killing = c.Now.Add(e.TaskOf(i).KillTimeout.Value() + killMargin)
	}
}

// likeAddress matches text that looks like an IP address. It keeps an executor from making us store arbitrary text as an address.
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

// noteHostname records the default host name of an instance's container, which is the ID of the outermost container.
func (c *Core) noteHostname(i *job.Instance, s *mesos.TaskStatus) {
	if id := containerID(s); id != nil && i.Hostname == "" {
		i.NoteHostname(c.cache.Jobs[i.Job].TaskOf(i), cmp.Or(id.GetParent(), id).GetValue())
	}
}

// observe copies the address and the check results from a status. Fields that the status omits keep their values.
func (c *Core) observe(i *job.Instance, s *mesos.TaskStatus) {
	i.IP = cmp.Or(addressOf(s), i.IP)
	if i.Templated.Launched > 0 || len(c.cache.Jobs[i.Job].TaskOf(i).Dispatches) > 0 { // the scheduler replaces some of its files
		noteContainer(i, s)
	}
	c.noteHostname(i, s)
	if !i.ImageCheck && hasImageCheck(s) {
		i.ImageCheck = true
		c.cache.Meet(i, job.Healthy, s.GetHealthy())
	}
	if s.Healthy != nil {
		c.cache.Meet(i, job.Healthy, s.GetHealthy())
	}
	if check := c.cache.Jobs[i.Job].TaskOf(i).Ready; check != nil && s.CheckStatus != nil {
		passed := passes(check, s.GetCheckStatus())
		c.cache.Meet(i, job.Ready, passed || i.ReadyEarly)
		i.ReadyEarly = i.ReadyEarly && !passed
	} else if s.CheckStatus != nil {
		i.Watched = resultOf(s.GetCheckStatus())
	}
}

// resultOf converts a check's result to a value for Instance.Watched. It returns nil if there is no result yet.
func resultOf(s *mesos.CheckStatusInfo) *int {
	switch {
	case s.Command != nil && s.Command.ExitCode != nil:
		return new(int(s.Command.GetExitCode()))
	case s.Http != nil && s.Http.StatusCode != nil:
		return new(int(s.Http.GetStatusCode()))
	case s.Tcp != nil && s.Tcp.Succeeded != nil:
		return new(step.Rank(s.Tcp.GetSucceeded()))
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

// Probed records the result of a check that the scheduler ran. If fatal is set, it kills the instance.
func (c *Core) Probed(id string, condition job.Condition, problem string, fatal bool) {
	i := c.cache.Instances[id]
	if i == nil || i.Phase != job.Running {
		return
	}
	c.cache.Edit(i)
	i.ReadyEarly = i.ReadyEarly || condition&i.Unmet == job.Ready
	c.cache.Meet(i, condition, problem == "")
	if fatal || i.Unmet&(job.Ready|job.Healthy)&^condition == 0 { // keep another failing check's message, which the agent won't resend
		i.Message = job.Shorten(problem)
	}
	if fatal && !c.Transfers.Frozen(i, c.cache.Jobs[i.Job].TaskOf(i)) {
		c.cache.Kill(i)
		i.Killed = job.Unhealthy
	}
}

// The prefixes of the agent's messages about checks, and of the scheduler's message about the ready check.
const (
	checkFailed  = "Check failed: "
	healthFailed = "Health check failed: "
	readyFailed  = "Ready check failed: "
)

func messageOf(t *job.Task, s *mesos.TaskStatus) string {
	message := job.Shorten(s.GetMessage())
	if cause, found := strings.CutSuffix(message, job.RaiseMem); found && t.Limits["mem"] > 0 {
		return cause + "raise the task's limit for mem"
	}
	return message
}

// explainChecks makes a running instance's message say why its checks are failing, and clears that text once they pass. The agent's
// own message isn't enough: the agent doesn't know which status codes pass the ready check.
func explainChecks(i *job.Instance, result *mesos.CheckStatusInfo) {
	why, aboutCheck := strings.CutPrefix(i.Message, checkFailed)
	switch {
	case i.Phase != job.Running:
	case i.Unmet&job.Ready != 0 && (aboutCheck || i.Message == ""):
		if why = cmp.Or(why, describeResult(result)); why != "" {
			i.Message = job.Shorten(readyFailed + why)
		}
	case aboutCheck, i.Unmet&job.Healthy == 0 && strings.HasPrefix(i.Message, healthFailed):
		i.Message = ""
	}
}

// describeResult describes the result of a failed check. It returns "" if there is no result yet.
func describeResult(s *mesos.CheckStatusInfo) string {
	if s == nil {
		return ""
	}
	switch result := resultOf(s); {
	case result == nil:
		return ""
	case s.Command != nil:
		return fmt.Sprint("command exited with status ", *result)
	case s.Http != nil:
		return fmt.Sprint("HTTP status ", *result)
	}
	return "the port doesn't accept connections"
}

// refusalMark is how a status message starts when the agent refuses a task, for example because its disk is full. The reason follows.
const refusalMark = "Failed to launch container: the agent refuses new tasks: "

// refusalIn returns why the agent has refused a task, or "" if the status says something else.
func refusalIn(s *mesos.TaskStatus) string {
	if s.GetSource() != mesos.TaskStatus_SOURCE_AGENT || s.GetState() != mesos.TaskState_TASK_FAILED {
		return ""
	}
	if reason, found := strings.CutPrefix(s.GetMessage(), refusalMark); found { // match only at the start: other errors can quote user text
		return reason
	}
	return ""
}
