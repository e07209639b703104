package access

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/encoding/display"
	"github.com/mezzo-cluster/mezzo/internal/server/audit"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

type operation struct {
	action authorizer.Action
	// name is the field "operation" of the policies' input. record is the action in audit records, and verb is for messages.
	name, record, verb string
}

var (
	opRun               = operation{authorizer.RunJob, "run", "RUN_JOB", "run"}
	opRestart           = operation{authorizer.RunJob, "restart", "RESTART_JOB", "restart"}
	opRollBack          = operation{authorizer.RunJob, "rollback", "ROLL_BACK_JOB", "roll back"}
	opResetDelay        = operation{authorizer.RunJob, "reset_delay", "RESET_DELAY", "reset the delay of"}
	opAbandonDeployment = operation{authorizer.RunJob, "abandon_deployment", "ABANDON_DEPLOYMENT", "abandon the deployment of"}
	opSetNote           = operation{authorizer.RunJob, "run", "SET_NOTE", "change"}
	opDeleteNote        = operation{authorizer.StopJob, "purge", "DELETE_NOTE", "delete"}
	opScale             = operation{authorizer.ScaleJob, "", "SCALE_JOB", "scale"}
	opStop              = operation{authorizer.StopJob, "stop", "STOP_JOB", "stop"}
	opPurge             = operation{authorizer.StopJob, "purge", "PURGE_JOB", "purge"}
	opKill              = operation{authorizer.StopJob, "kill", "KILL_INSTANCE", "kill instances of"}
	opWipe              = operation{authorizer.StopJob, "wipe", "WIPE_INSTANCE", "wipe instances of"}
	opAbandonHost       = operation{authorizer.StopJob, "abandon_host", "ABANDON_HOST", "abandon a host for"}
	opPromote           = operation{authorizer.PromoteJob, "", "PROMOTE_JOB", "promote"}
	opDispatch          = operation{authorizer.DispatchJob, "", "DISPATCH_JOB", "dispatch"}
	opSetSecret         = operation{authorizer.ChangeSecret, "", "SET_SECRET", "set"}
	opDeleteSecret      = operation{authorizer.ChangeSecret, "", "DELETE_SECRET", "delete"}
	opRestoreSecret     = operation{authorizer.ChangeSecret, "", "RESTORE_SECRET", "bring back an old value of"}
)

// replacing is the "operation" that the policies see when a step also needs rights to a stored job. See step.relabeled.
const replacing = "replace"

// step is a part of a request that has its own decision and audit record.
type step struct {
	operation

	object object
	// target names the object in messages and audit records, as in "job web". detail is a suffix that only audit records include.
	target, detail string
	// job is the name of the job that the decision depends on, if there is one.
	job string
	// missing is the "not found" error to return if the step's job doesn't exist. It's nil if the step would create the job.
	missing error
	// relabeled is the stored job if the step would change its labels, or else nil. The caller needs rights to the stored job,
	// too. Otherwise, anyone who may run jobs with a certain label could overwrite any job by submitting it with that label.
	relabeled *job.Job
}

// running returns the version that the step runs, restarts or rolls back to, or nil.
func (s step) running() *job.Version {
	if o, isJob := s.object.(*jobObject); isJob && (s.operation == opRun || s.operation == opRestart || s.operation == opRollBack) {
		return o.version
	}
	return nil
}

// claiming returns the version whose routes and front door must be authorized for this step, or nil if there is none. A
// restart needs that authorization only if the job is stopped.
func (s step) claiming(stored *job.Job) *job.Version {
	if s.operation == opRestart && (stored == nil || !stored.Stopped) {
		return nil
	}
	return s.running()
}

// onStored returns the step for an operation that leaves a job's settings as they are.
func (t *Team) onStored(state *job.State, op operation, name string) step {
	return step{operation: op, object: t.storedOrNot(state.Job(name), op.name, name), target: jobID(name), job: name, missing: notFound(name)}
}

// onVersion returns the step that gives a job the new version v.
func (t *Team) onVersion(state *job.State, op operation, v *job.Version) step {
	o := t.proposed(v)
	o.operation = op.name
	s := step{operation: op, object: o, target: jobID(v.Spec.Name), job: v.Spec.Name}
	if j := state.Job(v.Spec.Name); j != nil && !maps.Equal(j.Spec().Task.Labels, v.Spec.Task.Labels) {
		s.relabeled = j
	}
	if op == opScale {
		s.detail = fmt.Sprintf(" to %d", o.count)
	}
	return s
}

func (t *Team) onSecret(op operation, name string) step {
	return step{operation: op, object: t.named(name), target: "secret " + audit.ID(name)}
}

// stepsOf splits a change into steps. The change's jobs must be normalized.
func (t *Team) stepsOf(state *job.State, ch Change) (steps []step) {
	for _, spec := range ch.Jobs {
		j := state.Job(spec.Name)
		v := &job.Version{Spec: spec, ImageDefaults: job.ImageDefaults(j)}
		v.Spec.DropDefaults(v.ImageDefaults)
		v.DockerArguments = job.DockerArguments(j, &v.Spec)
		steps = append(steps, t.onVersion(state, ch.operationFor(j, v.Spec), v))
	}
	steps = append(steps, t.grants(state, steps)...)
	for _, name := range slices.Sorted(maps.Keys(ch.Scale)) {
		s := t.onStored(state, opScale, name)
		if o, exists := s.object.(*jobObject); exists {
			o.count = ch.Scale[name]
		}
		s.detail = fmt.Sprintf(" to %d", ch.Scale[name])
		steps = append(steps, s)
	}
	for _, name := range ch.Stop {
		steps = append(steps, t.onStored(state, choose(ch.Purge, opPurge, opStop), name))
	}
	steps = slices.Concat(steps, t.onInstances(state, opKill, ch.Kill), t.onInstances(state, opWipe, ch.Wipe))
	for _, name := range slices.Sorted(maps.Keys(ch.Secrets)) {
		steps = append(steps, t.secretSteps(state, ch, name)...)
	}
	for _, note := range slices.Sorted(maps.Keys(ch.Notes)) {
		steps = append(steps, t.onNote(choose(ch.Notes[note] != "", opSetNote, opDeleteNote), note))
	}
	return steps
}

func choose(condition bool, yes, no operation) operation {
	if condition {
		return yes
	}
	return no
}

// onInstances returns one step for each job that owns any of the instance IDs.
func (t *Team) onInstances(state *job.State, op operation, ids []string) (steps []step) {
	byJob := map[string][]string{}
	for _, id := range ids {
		byJob[job.NameOfInstance(id)] = append(byJob[job.NameOfInstance(id)], id)
	}
	for _, name := range slices.Sorted(maps.Keys(byJob)) {
		s, listed := t.onStored(state, op, name), make([]string, len(byJob[name]))
		for n, id := range byJob[name] {
			listed[n] = "instance " + audit.ID(id)
		}
		s.detail, s.missing = ", "+display.List(listed), fmt.Errorf("instance %.200q: %w", byJob[name][0], job.ErrNotFound)
		steps = append(steps, s)
	}
	return steps
}

// onNote returns the step that changes a stored note. Unless the note is for a Marathon group, the step counts as changing all team jobs.
func (t *Team) onNote(op operation, note string) step {
	if id, ok := strings.CutPrefix(note, GroupNote); ok {
		return step{operation: op, object: t.unstored(op.name, GroupName(id)), target: "group " + audit.ID(id)}
	}
	return step{operation: op, object: t.unstored(op.name, ""), target: "note " + audit.ID(note)}
}

// operationFor classifies the submission of a spec as a run, a restart or a scale. It compares the spec with the stored
// job j, which can be nil. Starting a stopped job or a batch job is never a scale.
func (ch Change) operationFor(j *job.Job, spec job.Spec) operation {
	if j == nil {
		return opRun
	}
	before, count := *j.Spec(), spec.Count
	spec.Count, spec.ReserveIn = before.Count, before.ReserveIn
	if stored := before.Digests(); ch.Restart && !ch.Pull { // a restart includes the pulls that the job itself asks for
		spec.SetDigests(func(t *job.Task) string { return stored[t.Image] })
	}
	same := sameJSON(before, spec)
	switch {
	case ch.Restart:
		return choose(same && *count == *before.Count, opRestart, opRun)
	case j.Stopped || before.Type != job.Service || *count == *before.Count:
		return opRun
	}
	return choose(same || slices.Contains(ch.Scaled, j.Name) && sameJSON(before.Task, spec.Task), opScale, opRun)
}

// sameJSON compares values as they would be stored, where an empty list is the same as none.
func sameJSON(a, b any) bool {
	x, errX := json.Marshal(a)
	y, errY := json.Marshal(b)
	return cmp.Or(errX, errY) == nil && bytes.Equal(x, y)
}
