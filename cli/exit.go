package cli

import (
	"github.com/mezzo-cluster/mezzo/internal/jobtask"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// taskExit returns the exit code that a shell would report for the task's command: its status, or 128 plus the number
// of the signal that ended it. ok is false if the task ended for another reason.
func taskExit(s *mesos.TaskStatus) (code int, ok bool) {
	if s.GetState() == mesos.TaskState_TASK_FINISHED {
		return 0, true
	}
	if reason := s.GetReason(); reason != mesos.TaskStatus_REASON_COMMAND_EXECUTOR_FAILED {
		return 0, false
	}
	code, ok = jobtask.ExitCode(s.GetMessage())
	return code, ok && code != 0 // a command that is killed may still exit with 0
}
