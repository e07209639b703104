package master

import (
	"slices"
	"strings"
	"time"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// Metrics returns all of the master's metrics under Mesos's names, including those that are 0. It visits all
// agents and frameworks. Metrics of other parts of the process (event queue, HTTP, system) are 0, and the
// caller fills them in.
func (s *State) Metrics(now time.Time) map[string]float64 {
	m := make(map[string]float64, 256)
	for _, name := range externalMetrics {
		m["master/"+name] = 0
	}
	for i, name := range counterNames {
		m["master/"+name] = float64(s.counters.fixed[i])
	}
	for name, n := range s.counters.reasons {
		m["master/"+name] = float64(n)
	}
	m["master/elected"] = 1
	m["master/uptime_secs"] = now.Sub(s.leader.Started).Seconds()
	m["master/outstanding_offers"] = float64(s.offers.len())
	m["master/tasks_borrowing"] = float64(s.borrowingTasks())
	s.operationMetrics(m)
	s.frameworkMetrics(m)
	s.agentMetrics(m)
	return m
}

// ZeroMetrics returns the names that Metrics always has, with the value 0.
func ZeroMetrics() map[string]float64 {
	m := map[string]float64{}
	for _, name := range slices.Concat(externalMetrics, counterNames[:], []string{
		"outstanding_offers", "frameworks_connected", "frameworks_disconnected", "frameworks_active", "frameworks_inactive",
		"slaves_connected", "slaves_disconnected", "slaves_active", "slaves_inactive", "slaves_refusing", "slaves_unreachable",
		"tasks_staging", "tasks_starting", "tasks_running", "tasks_killing", "tasks_unreachable", "tasks_borrowing",
	}) {
		m["master/"+name] = 0
	}
	for _, name := range measured {
		put(m, name, 0, 0)
		put(m, name+"_revocable", 0, 0)
	}
	return m
}

// externalMetrics lists Mesos's metrics that this package doesn't count.
var externalMetrics = operationNames([]string{
	"event_queue_dispatches", "event_queue_http_requests", "event_queue_messages", "http_cache_hits",
	"messages_authenticate", "messages_deactivate_framework", "operator_event_stream_subscribers",
	"slave_shutdowns_canceled", "slave_shutdowns_completed", "slave_shutdowns_scheduled",
})

func operationNames(names []string) []string {
	states := []string{
		"dropped", "error", "failed", "finished", "gone_by_operator", "pending", "recovering", "total", "unreachable",
	}
	kinds := []string{
		"", "create/", "create_disk/", "destroy/", "destroy_disk/", "grow_volume/", "reserve/", "shrink_volume/",
		"unreserve/",
	}
	for _, kind := range kinds {
		for _, state := range states {
			names = append(names, "operations/"+kind+state)
		}
	}
	return names
}

func (s *State) frameworkMetrics(m map[string]float64) {
	var connected, active, all float64
	var tasks TaskCounts
	for f := range s.Frameworks() {
		all++
		if f.Connected {
			connected++
		}
		if f.Active {
			active++
		}
		for i, n := range f.TasksByState {
			tasks[i] += n
		}
	}
	m["master/frameworks_connected"], m["master/frameworks_disconnected"] = connected, all-connected
	m["master/frameworks_active"], m["master/frameworks_inactive"] = active, all-active
	for _, state := range []mesos.TaskState{
		mesos.TaskState_TASK_STAGING, mesos.TaskState_TASK_STARTING, mesos.TaskState_TASK_RUNNING,
		mesos.TaskState_TASK_KILLING, mesos.TaskState_TASK_UNREACHABLE,
	} {
		name := "master/tasks_" + strings.ToLower(strings.TrimPrefix(state.String(), "TASK_"))
		m[name] = float64(tasks[state])
	}
}

func (s *State) agentMetrics(m map[string]float64) {
	var connected, active, refusing, all float64
	var total, used amounts
	for a := range s.Agents() {
		all++
		if a.Connected {
			connected++
		}
		if a.Active {
			active++
		}
		if a.Refusal() != "" {
			refusing++
		}
		total.add(a.Total)
		used.add(a.Used())
	}
	m["master/slaves_connected"], m["master/slaves_disconnected"] = connected, all-connected
	m["master/slaves_active"], m["master/slaves_inactive"] = active, all-active
	m["master/slaves_refusing"] = refusing
	m["master/slaves_unreachable"] = float64(s.unreachableAgents.len())
	for i, name := range measured {
		put(m, name, total[i].steady, used[i].steady)
		put(m, name+"_revocable", total[i].revocable, used[i].revocable)
	}
}

// measured are the resources that have metrics.
var measured = [...]string{"cpus", "gpus", "mem", "disk"}

// amounts has a sum for each of measured. Unlike resource.Resources, it doesn't grow with each role and reservation.
type amounts [len(measured)]struct{ steady, revocable resource.Scalar }

// add leaves out what would overflow.
func (a *amounts) add(r resource.Resources) {
	steady, revocable := r.NonRevocable(), r.Revocable()
	for i, name := range measured {
		if sum, err := a[i].steady.Add(steady.Amount(name)); err == nil {
			a[i].steady = sum
		}
		if sum, err := a[i].revocable.Add(revocable.Amount(name)); err == nil {
			a[i].revocable = sum
		}
	}
}

func put(m map[string]float64, name string, total, used resource.Scalar) {
	m["master/"+name+"_total"], m["master/"+name+"_used"] = total.Float(), used.Float()
	m["master/"+name+"_percent"] = 0
	if total > 0 {
		m["master/"+name+"_percent"] = used.Float() / total.Float()
	}
}
