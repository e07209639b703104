package events

import (
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	operator "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/master"
)

// TaskAdded returns the event for a new task.
func TaskAdded(t *mesos.Task) []*operator.Event {
	return []*operator.Event{{Type: operator.Event_TASK_ADDED.Enum(), TaskAdded: &operator.Event_TaskAdded{Task: t}}}
}

// TaskUpdated returns an event for each new status of a task. As in Mesos, state is the latest, which may be ahead of them.
func TaskUpdated(framework string, state mesos.TaskState, statuses []*mesos.TaskStatus) []*operator.Event {
	all := make([]*operator.Event, len(statuses))
	for i, s := range statuses {
		all[i] = &operator.Event{Type: operator.Event_TASK_UPDATED.Enum(), TaskUpdated: &operator.Event_TaskUpdated{
			FrameworkId: &mesos.FrameworkID{Value: &framework}, Status: s, State: &state,
		}}
	}
	return all
}

// Framework returns the event for a framework that was added, removed, or else updated.
func Framework(f *operator.Response_GetFrameworks_Framework, added, removed bool) []*operator.Event {
	e := &operator.Event{}
	switch {
	case added:
		e.Type, e.FrameworkAdded = operator.Event_FRAMEWORK_ADDED.Enum(), &operator.Event_FrameworkAdded{Framework: f}
	case removed:
		e.Type, e.FrameworkRemoved = operator.Event_FRAMEWORK_REMOVED.Enum(), &operator.Event_FrameworkRemoved{FrameworkInfo: f.GetFrameworkInfo()}
	default:
		e.Type, e.FrameworkUpdated = operator.Event_FRAMEWORK_UPDATED.Enum(), &operator.Event_FrameworkUpdated{Framework: f}
	}
	return []*operator.Event{e}
}
