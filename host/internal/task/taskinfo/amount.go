package taskinfo

import (
	"math"
	"strings"

	"github.com/mezzo-cluster/mezzo/internal/container/gpupart"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// Amounts maps resource names to quantities, for policies. For ranges and sets, the quantity is the number of members.
type Amounts map[string]float64

// Unlimited is the largest amount. It stands for infinity, which JSON can't express.
const Unlimited = 1e15

// Round rounds a quantity to thousandths, the precision that tasks get, and caps it at Unlimited. NaN and negative
// quantities become 0. Masters and agents refuse such quantities elsewhere.
func Round(v float64) float64 {
	if math.IsNaN(v) || v < 0 {
		return 0
	}
	return min(math.Round(v*1000)/1000, Unlimited)
}

// AmountsOf returns the total resources that the tasks and their executor request. The executor may be nil.
func AmountsOf(executor *mesos.ExecutorInfo, tasks ...*mesos.TaskInfo) Amounts {
	a := Amounts{}
	a.add(executor.GetResources())
	for _, t := range tasks {
		a.add(t.GetResources())
		a.addGPUPart(t.GetLabels())
	}
	a.addGPUPart(executor.GetLabels())
	return a
}

// LimitsOf returns the total resources of a task and its executor. It uses the task's limit for a resource if that exceeds the request.
func LimitsOf(task *mesos.TaskInfo) Amounts {
	a := AmountsOf(nil, task)
	for name, limit := range task.GetLimits() {
		name = strings.ToValidUTF8(name, "\uFFFD")
		a[name] = max(a[name], Round(limit.GetValue()))
	}
	a.add(task.GetExecutor().GetResources())
	a.addGPUPart(task.GetExecutor().GetLabels())
	return a
}

// addGPUPart counts a part of a shared GPU as a whole GPU, because nothing keeps the task from using all of it.
func (a Amounts) addGPUPart(labels *mesos.Labels) {
	for _, l := range labels.GetLabels() {
		if l.GetKey() == gpupart.HolderLabel {
			a["gpus"] = max(a["gpus"], 1)
		}
	}
}

func (a Amounts) add(resources []*mesos.Resource) {
	for _, r := range resources {
		n := Round(r.GetScalar().GetValue()) + float64(len(r.GetSet().GetItem()))
		for _, span := range r.GetRanges().GetRange() {
			if span.GetEnd() >= span.GetBegin() {
				n += float64(span.GetEnd()-span.GetBegin()) + 1
			}
		}
		name := strings.ToValidUTF8(r.GetName(), "\uFFFD")
		a[name] = Round(a[name] + n)
	}
}
