package job

import (
	"cmp"
	"slices"
	"strings"
)

// DispatchState is the state of a dispatch, which is one run of a parameterized job.
type DispatchState string

// The states of a dispatch. A dispatch waits until an instance runs, and waits again if that instance fails or is preempted.
const (
	DispatchWaiting  DispatchState = "waiting"
	DispatchRunning  DispatchState = "running"
	DispatchStopping DispatchState = "stopping"
	DispatchEnded    DispatchState = "ended"
)

// DispatchStatus describes a dispatch (one run of a parameterized job) to the job that uses it as a worker.
type DispatchStatus struct {
	// ID is the dispatch's ID. Job is the name of the job that the dispatch started.
	ID  string `json:"id"`
	Job string `json:"job"`
	// Parameters maps each of the job's parameters to its value in this dispatch. Default values are included.
	Parameters map[string]string `json:"parameters"`
	State      DispatchState     `json:"state"`
	// Message says why the dispatch is waiting, is stopping, or has ended.
	Message string `json:"message"`
	// Address is the IP address of the dispatch's container, or else of its agent. It's empty unless the dispatch is running or stopping.
	Address string `json:"address"`
	// Borrowing is set if the dispatch uses resources that another role can take back.
	Borrowing bool `json:"borrowing"`
	// Idle is set if the latest IdleDispatches report listed this dispatch, and the dispatch's instance hasn't been replaced since.
	Idle bool `json:"idle"`
}

// IdleDispatches lists a job's workers (dispatches) that have no work. They're stopped first when borrowed resources are reclaimed.
type IdleDispatches struct {
	// Idle lists the IDs of the idle dispatches. The job's other dispatches count as busy. IDs without a running dispatch are ignored.
	Idle []string `json:"idle"`
}

// DispatchID returns the ID of the dispatch that created the job. The job must be a dispatch.
func (s *Spec) DispatchID() string { return strings.TrimPrefix(s.Name, s.DispatchOf+dispatchMark) }

// StatusOfDispatch returns the status of j, which must be a run of a parameterized job. If j is waiting, pass the reason as waiting.
func StatusOfDispatch(j *Job, instances []*Instance, waiting string) DispatchStatus {
	s := DispatchStatus{ID: j.Spec().DispatchID(), Job: j.Name, Parameters: map[string]string{}}
	for _, p := range j.Spec().Parameters {
		s.Parameters[p.Name] = *cmp.Or(p.Default, new(""))
	}
	s.State, s.Message = stateOfDispatch(j, instances, waiting)
	for _, i := range instances {
		s.Borrowing, s.Idle = s.Borrowing || i.Borrowed || i.GPU.Borrowed, s.Idle || i.Idle
		if s.State != DispatchWaiting && (s.Address == "" || i.Index == 0) {
			s.Address = cmp.Or(i.IP, i.Address)
		}
	}
	return s
}

func stateOfDispatch(j *Job, instances []*Instance, waiting string) (_ DispatchState, message string) {
	run, live := j.LastRun(), slices.IndexFunc(instances, Live)
	switch {
	case !run.Phase.Active() && len(instances) == 0:
		return DispatchEnded, cmp.Or(run.Message, string(run.Phase))
	case !run.Phase.Active():
		return DispatchStopping, run.Message
	case slices.ContainsFunc(instances, func(i *Instance) bool { return i.Phase == Running }):
		return DispatchRunning, ""
	case live >= 0:
		return DispatchWaiting, cmp.Or(instances[live].Message, "its instance is "+string(instances[live].Phase))
	case len(instances) > 0:
		return DispatchStopping, instances[0].Message
	case len(j.Ended) > 0:
		return DispatchWaiting, strings.TrimPrefix(waiting+"; its last instance has ended: "+j.Ended[len(j.Ended)-1].Message, "; ")
	}
	return DispatchWaiting, waiting
}
