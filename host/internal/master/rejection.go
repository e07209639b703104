package master

import (
	"cmp"
	"fmt"
	"log/slog"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/internal/encoding/display"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

const (
	// maxRejectionPart limits the size of a Rejection's message and task description, because their memory isn't charged to any principal.
	maxRejectionPart = 1024
	// maxQuotedName limits the length of the IDs and user names that explanations quote.
	maxQuotedName = 100
)

// Rejection describes the last task of a framework that this master rejected with TASK_ERROR. The master keeps it because
// a rejected task never enters the state, and many frameworks don't show why it failed. A Rejection is immutable.
type Rejection struct {
	// Count is how many of the framework's tasks the master has rejected, including this one.
	Count   int
	Time    time.Time
	Task    string
	Message string

	description []byte
}

// Info returns the task's ID, name, labels and user, which policies need to decide who may see the task. It returns nil
// if those fields were too large to keep.
func (r *Rejection) Info() *mesos.TaskInfo {
	if r.description == nil {
		return nil
	}
	info := &mesos.TaskInfo{}
	mustDecode(r.description, info)
	return info
}

func (m *Master) recordRejection(framework string, t *mesos.TaskInfo, message string) {
	f := m.editFramework(framework)
	r := &Rejection{
		Count: 1, Time: m.now.Wall,
		Task:    display.Excerpt(t.GetTaskId().GetValue(), maxQuotedName),
		Message: display.Ends(message, maxRejectionPart),
	}
	if f.Rejection != nil {
		r.Count += f.Rejection.Count
	}
	description := &mesos.TaskInfo{TaskId: t.GetTaskId(), Name: t.Name, Labels: t.GetLabels()}
	if user := cmp.Or(t.GetCommand().GetUser(), t.GetExecutor().GetCommand().GetUser()); user != "" {
		description.Command = &mesos.CommandInfo{User: &user}
	}
	if proto.Size(description) <= maxRejectionPart {
		r.description = encode(description)
	}
	f.Rejection = r
}

// recordAskedUser sets f.UserNotice if a framework resubscribes with a different user. As in Mesos, that isn't an error.
func (m *Master) recordAskedUser(f *Framework, asked string) {
	f.UserNotice = ""
	if asked == f.User {
		return
	}
	asked, kept := display.Excerpt(asked, maxQuotedName), display.Excerpt(f.User, maxQuotedName)
	f.UserNotice = fmt.Sprintf("The framework asked for the user %q when it came back, but keeps %q: a framework's user can't change. "+
		"Remove the framework with `mezzo teardown`, and start it again without its stored ID.", asked, kept)
	m.complain(slog.LevelInfo, f.Principal, "framework asked for another user; it keeps the first",
		slog.String("framework", f.ID), slog.String("asked", asked), slog.String("user", kept))
}
