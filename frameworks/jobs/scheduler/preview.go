package scheduler

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/placement"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// firstPreviewPort is the first port number in a preview. It's the start of an agent's default port range.
const firstPreviewPort = 31000

// Preview returns the tasks that one instance of a version would have, for policy checks. There is at least one task.
// The tasks have no agent, and their secrets are placeholders. The executor is nil unless the tasks form a task group.
func (t *Team) Preview(v *job.Version) (tasks []*mesos.TaskInfo, executor *mesos.ExecutorInfo) {
	l := placement.Launch{Instance: job.Instance{ID: strings.ReplaceAll(v.Spec.Name, "/", "_") + ".plan", Job: v.Spec.Name}, Version: new(*v)}
	task := &v.Spec.Task
	if task.GPUFraction > 0 { // the master recognizes a task that shares a GPU by its holder label, so set a placeholder value
		l.Instance.GPU.Holder = "plan"
	}
	l.Version.Secrets = map[string][]byte{}
	for _, s := range task.AllSecrets() {
		l.Version.Secrets[s.Name] = []byte("{}") // every secret needs a value, and an image pull secret must be JSON
	}
	for n, p := range task.Ports {
		bound := p.Bind()
		bound.Number = cmp.Or(bound.Number, firstPreviewPort+n)
		l.Instance.Ports = append(l.Instance.Ports, bound)
	}
	used := pick(t.ample(task), l, task.PersistentSize())
	if len(task.Containers) == 0 {
		info := t.withExposures(l, describe(l, used, t.User, t.DefaultUser()))
		return []*mesos.TaskInfo{t.withClaims(l, t.withHeadToken(l, info))}, nil
	}
	for _, op := range t.launchGroups(l, used) {
		tasks, executor = append(tasks, op.GetLaunchGroup().GetTaskGroup().GetTasks()...), op.GetLaunchGroup().GetExecutor()
	}
	return tasks, executor
}

// ample returns an offer that has room for any instance of a task.
func (t *Team) ample(task *job.Task) resource.Resources {
	role := t.FrameworkRole()
	amount, _ := resource.ParseScalar(1e11) // can't fail: the value is in range
	parts := []resource.Resource{{Name: "ports", Kind: resource.KindRanges, Ranges: resource.Ranges{{Begin: 1, End: math.MaxUint16}}, Role: role}}
	for _, name := range slices.AppendSeq([]string{"cpus", "mem", "disk", "gpus"}, maps.Keys(task.Request().Custom)) {
		revocable := slices.Contains(task.Revocable, name)
		parts = append(parts, resource.Resource{Name: name, Kind: resource.KindScalar, Scalar: amount, Role: role, Revocable: revocable})
	}
	all, _ := resource.New(parts...) // can't fail: the parts are valid
	return all
}
