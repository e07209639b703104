package cli

import (
	"bytes"
	"strings"
	"testing"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// The status of a task that ran too long only says that it was killed.
func TestTimeoutIsNamed(t *testing.T) {
	t.Parallel()
	var out bytes.Buffer
	r := &taskRun{err: &out}
	message := "Command terminated with signal Killed"
	err := r.exit(&mesos.TaskStatus{
		State: mesos.TaskState_TASK_FAILED.Enum(), Reason: mesos.TaskStatus_REASON_MAX_COMPLETION_TIME_REACHED.Enum(), Message: &message,
	})
	if err != ExitError(exitNotRun) || !strings.Contains(out.String(), "longer than --timeout") {
		t.Errorf("got %v and %q", err, &out)
	}
}

func TestAKilledTaskNeverExitsWithZero(t *testing.T) {
	t.Parallel()
	if code, ok := taskExit(&mesos.TaskStatus{State: mesos.TaskState_TASK_KILLED.Enum(), Message: new("Command exited with status 0")}); ok {
		t.Errorf("got the exit code %d, want none", code)
	}
}
