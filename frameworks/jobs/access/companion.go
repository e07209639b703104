package access

import (
	"context"
	"maps"
	"slices"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// singleFields are the fields of a job's task that have room for only one task's value.
var singleFields = []string{"user", "image", "seccomp_profile"}

// decideEachTask decides about running jobs. A job with init steps or sidecars must be allowed with each of its tasks in the main task's
// place. Otherwise, a rule about task.image or labels would miss the others.
func (t *Team) decideEachTask(ctx context.Context, objects []object) ([]verdict, error) {
	var all []object
	starts := []int{0}
	for _, o := range objects {
		all = append(all, forEachTask(o)...)
		starts = append(starts, len(all))
	}
	answers, err := t.policies.decide(ctx, t.caller, authorizer.RunJob, all)
	if err != nil {
		return nil, err
	}
	verdicts := make([]verdict, len(objects))
	for n := range objects {
		own := answers[starts[n]:starts[n+1]]
		firstDenial := slices.IndexFunc(own, func(v verdict) bool { return !v.allowed })
		verdicts[n] = own[max(firstDenial, 0)]
	}
	return verdicts, nil
}

// forEachTask returns a copy of a job for each of its tasks, with that task's labels and singleFields. The lists still cover all tasks.
func forEachTask(o object) (copies []object) {
	j, isJob := o.(*jobObject)
	if !isJob || !j.version.Spec.Task.HasCompanions() {
		return []object{o}
	}
	whole := fieldsOf(j)
	tasks, executor := j.team.team.Preview(j.version) // in the order of the members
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
	}
	return copies
}
