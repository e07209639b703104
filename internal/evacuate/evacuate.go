// Package evacuate defines the messages between `mezzo agent drain` and the job scheduler. They let services leave an
// agent before the agent kills its tasks. Both sides talk only to the master. The package imports only the SDK's types.
//
// The command announces the drain. The master then deactivates the agent, and sends the agent's frameworks a notice: an inverse offer
// whose cause is lending.Drain. A framework that has the Label moves its tasks, and keeps a Report in that label. When no report has
// tasks left, the command sends DRAIN_AGENT. The web UI takes the same steps, and gets the reports from the master's /drain/status.
package evacuate

import (
	"encoding/json"
	"time"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// Label marks a framework that supports evacuation. Its value is empty, or a JSON object that maps agent IDs to Reports.
const Label = "mezzo.drain"

// NoticeLabel is "true" on a framework that has the Label. Without it, the masters and commands of 0.3.0 don't use a notice.
const NoticeLabel = "mezzo.drain_notice"

// Report is a framework's progress in moving its tasks off an agent.
type Report struct {
	// Start is the start time of the inverse offer's unavailability. It identifies the drain.
	Start time.Time `json:"start"`
	// Left is how many tasks the drain should still wait for.
	Left int `json:"left"`
	// Notes are for the operator.
	Notes []string `json:"notes,omitempty"`
	// Held names a task that can't move because its job would lose quorum. The drain fails if a task is still held at the deadline.
	Held string `json:"held,omitempty"`
}

// Reports returns a framework's reports by agent ID, and whether the framework supports evacuation.
func Reports(info *mesos.FrameworkInfo) (reports map[string]Report, takesPart bool) {
	for _, l := range info.GetLabels().GetLabels() {
		if l.GetKey() == Label {
			_ = json.Unmarshal([]byte(l.GetValue()), &reports) // on error, there are no reports
			return reports, true
		}
	}
	return nil, false
}

// Progress returns a framework's report on one drain of an agent. The drain is identified by its start time, in Unix
// nanoseconds. A drain waits until this report exists and has no tasks left.
func Progress(info *mesos.FrameworkInfo, agent string, start int64) (_ Report, found bool) {
	reports, _ := Reports(info)
	if r, reported := reports[agent]; reported && r.Start.UnixNano() == start {
		return r, true
	}
	return Report{}, false
}
