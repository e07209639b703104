package access

import (
	"context"
	"maps"
	"slices"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/server/remoteauth"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// singleFields are the fields of the policies' input that can hold only one task's value.
var singleFields = []string{"user", "image", "seccomp_profile"}

// decideEachTask decides whether jobs may run. A job with several tasks (a pod, init steps or sidecars) is checked once
// per task, as if that task were the main task. Otherwise, a rule about task.image or labels would miss the other tasks.
func (t *Team) decideEachTask(ctx context.Context, objects []object) (verdicts []verdict, _ error) {
	for len(verdicts) < len(objects) {
		var copies []object // a job can have dozens of tasks, so build only about MaxObjects copies at a time
		starts := []int{0}
		for n := len(verdicts); n < len(objects) && len(copies) < remoteauth.MaxObjects; n++ {
			copies = append(copies, forEachTask(objects[n])...)
			starts = append(starts, len(copies))
		}
		answers, err := t.policies.decide(ctx, t.caller, authorizer.RunJob, copies)
		if err != nil {
			return nil, err
		}
		for n, end := range starts[1:] {
			own := answers[starts[n]:end]
			firstDenial := slices.IndexFunc(own, func(v verdict) bool { return !v.allowed })
			verdicts = append(verdicts, own[max(firstDenial, 0)])
		}
	}
	return verdicts, nil
}

// forEachTask returns one copy of the job per task. In each copy, the labels and singleFields describe only that task,
// but the list fields still cover all tasks.
func forEachTask(o object) (copies []object) {
	j, isJob := o.(*jobObject)
	if !isJob || len(j.version.Spec.Task.Containers) == 0 {
		return []object{o}
	}
	whole := fieldsOf(j)
	tasks, executor := j.team.team.Preview(j.version) // the tasks are in the same order as Task.Members
	for n, m := range j.version.Spec.Task.Members() {
		own, _ := describeTasks(tasks[n:n+1], executor)["task"].(map[string]any)
		task, _ := j.tasks["task"].(map[string]any)
		task = maps.Clone(task)
		for _, name := range singleFields {
			task[name] = own[name]
		}
		fields := maps.Clone(whole)
		fields["task"], fields["labels"] = present(task), job.Merge(j.version.Spec.Task.Labels, m.Task.Labels)
		copies = append(copies, plainObject{authorizer.FieldsOf(present(fields)), j.standing()})
		if pod := &j.version.Spec.Task; n == 0 && pod.IsPod() && pod.Seccomp != "" { // the pod's executor has its own seccomp profile
			fields, task = maps.Clone(fields), maps.Clone(task)
			fields["task"], task["seccomp_profile"] = task, pod.Seccomp
			copies = append(copies, plainObject{authorizer.FieldsOf(fields), j.standing()})
		}
	}
	return copies
}
