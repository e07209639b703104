package agent

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/oversubscription"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

const lentCPU = `[{"name":"cpus","type":"SCALAR","scalar":{"value":1},"revocable":{}}]`

func preempting(container string) Estimated {
	return Estimated{Preempt: []oversubscription.Preemption{{Container: container}}}
}

func TestEstimatesDropNoOperations(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.register()
	r.step(Estimated{Revocable: parse(t, lentCPU)})
	r.say(reserveMessage(t, "op-1", "op", dynamic(t, "cpus:2", "eng"), 1))
	id, _ := saving(t, r.did)
	r.step(Estimated{})
	r.step(Synced{ID: id})
	total := r.a.State().Total
	if !slices.Equal(ends(r.did), []string{"OPERATION_FINISHED"}) || !slices.Equal(told(t, r.did), []string{total.String()}) ||
		!total.Revocable().IsEmpty() || r.a.link.totals != 1 {
		t.Errorf("operations %v, total number %d is %v", ends(r.did), r.a.link.totals, told(t, r.did))
	}
}

func TestPreemptionSurvivesRestart(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.register()
	r.step(Estimated{Revocable: parse(t, lentCPU)})
	c := r.run("t", uses(t, lentCPU))
	r.step(preempting(c))
	r.step(preempting(c))
	r.expect()
	r.start(containerizer.Recovered{ID: c, State: containerizer.Running})
	r.register()
	r.exited(c, 9)
	if s := r.lastUpdate("t"); s.GetState() != mesos.TaskState_TASK_LOST || s.GetReason() != mesos.TaskStatus_REASON_CONTAINER_PREEMPTED {
		t.Errorf("the last status is %v", s)
	}
}

func TestWhoIsPreempted(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.register()
	r.step(preempting(r.run("lender")))
	r.expect()
	r.step(Estimated{Revocable: parse(t, lentCPU)})
	c := r.run("slow", uses(t, lentCPU))
	r.killTask("slow", time.Hour)
	r.step(preempting(c))
	r.pass(time.Millisecond)
	if r.a.containers[c].task.kill.forced == 0 {
		t.Error("a grace period protects from preemption")
	}
}

// Each container repeats the labels of the reservations that it uses. If the request gets too long for the plugin, nobody is preempted.
func TestEstimateRequestIsLimited(t *testing.T) {
	t.Parallel()
	labeled := func(cpus float64) string {
		return fmt.Sprintf(`{"name":"cpus","type":"SCALAR","scalar":{"value":%v},
			"reservations":[{"type":"DYNAMIC","role":"eng","labels":{"labels":[{"key":%q}]}}]}`, cpus, strings.Repeat("x", 46_000))
	}
	const lentMem = `{"name":"mem","type":"SCALAR","scalar":{"value":%d},"revocable":{}}`
	r := newRig(t)
	r.register()
	r.say(reserveMessage(t, "op-1", "op", parse(t, "["+labeled(1)+"]"), 1))
	id, _ := saving(t, r.did)
	r.step(Synced{ID: id})
	r.step(Estimated{Revocable: parse(t, fmt.Sprintf("["+lentMem+"]", 100))})
	const usual, tasks = "cpus:1;mem:32", 50
	ordinary := r.run("ordinary", uses(t, usual))
	for i := range tasks {
		r.run(fmt.Sprint(i), uses(t, fmt.Sprintf("[%s,"+lentMem+"]", labeled(0.01), 1)))
	}
	all, size := r.a.State().EstimateRequest().Containers, 0
	for _, c := range all {
		size += c.Resources.Size()
		if c.ID == ordinary && !c.Resources.Equal(parse(t, usual).Allocate("*")) {
			t.Errorf("the ordinary container has %s", c.Resources)
		}
	}
	sum := resource.Sum(all, func(c *oversubscription.Container) resource.Resources { return c.Resources })
	if size > maxEstimated || sum.NonRevocable().Amount("cpus").Float() != 1.5 || sum.Revocable().Amount("mem").Float() != tasks {
		t.Errorf("the resources take %d bytes, and add up to %.200s", size, sum)
	}
}
