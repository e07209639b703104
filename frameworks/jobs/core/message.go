package core

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// How the agent's messages about checks begin, and how ours about the ready check does.
const (
	checkFailed  = "Check failed: "
	healthFailed = "Health check failed: "
	readyFailed  = "Ready check failed: "
)

// messageOf returns the message of a task's status.
func messageOf(t *job.Task, s *mesos.TaskStatus) string {
	message := shorten(s.GetMessage())
	if cause, found := strings.CutSuffix(message, job.RaiseMem); found && t.Limits["mem"] > 0 {
		return cause + "raise the task's limit for mem"
	}
	return message
}

// explainChecks makes a running instance's message say why the agent's checks fail, and only that. The agent doesn't know which statuses
// pass the ready check, and one of an earlier release gives no reason for it.
func explainChecks(i *job.Instance, result *mesos.CheckStatusInfo) {
	why, aboutCheck := strings.CutPrefix(i.Message, checkFailed)
	switch {
	case i.Phase != job.Running:
	case i.Unmet&job.Ready != 0 && (aboutCheck || i.Message == ""):
		if why = cmp.Or(why, describeResult(result)); why != "" {
			i.Message = shorten(readyFailed + why)
		}
	case aboutCheck, i.Unmet&job.Healthy == 0 && strings.HasPrefix(i.Message, healthFailed):
		i.Message = ""
	}
}

// describeResult describes the result of a check that has failed. It returns "" if there is none yet.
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

// whyUnhealthy says why the instances of the current version aren't healthy. Those that were killed for it have no successors with a result yet.
func (e *entry) whyUnhealthy() string {
	const general = "new instances don't pass their checks"
	why := job.WhyNotReady(e.instances, e.Current().Revision)
	if f := e.LastFailure; why == "" && f != nil && f.Version == e.Current().Number {
		why = f.Message
	}
	if why == "" {
		return general
	}
	return general + ": " + why
}
