package census

import (
	"bytes"
	"cmp"
	"slices"
	"strings"
	"time"
	"unique"

	"github.com/mezzo-cluster/mezzo/host/internal/master"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team"
)

// Task is a task, with what lists show of it. It never changes.
type Task struct {
	*master.Task
	// Owner has the description of its framework, but not the framework's state.
	Owner *master.Framework
	// Serial tells apart tasks with the same ID. Later ones have higher numbers.
	Serial           uint64
	Name, Role, Host string
	// Status is its state in words, or "unhealthy" if it runs but fails its health check.
	Status string
	// Health is "starting", "running", "healthy" or "unhealthy". It is empty unless the task holds resources.
	Health string
	Has    Amounts
	// Started and Ended are Unix times in milliseconds. Ended is 0 if it hasn't.
	Started, Ended int64
	Text           Text

	since int64 // when it got its Health
}

// Active reports whether the task holds resources.
func (t *Task) Active() bool { return t.Health != "" }

// Failed reports whether the task has ended, but has neither finished nor been killed.
func (t *Task) Failed() bool { return t.Ended != 0 && t.Status != "finished" && t.Status != "killed" }

func taskBefore(a, b *Task) bool {
	if a.Framework != b.Framework {
		return a.Framework < b.Framework
	}
	return cmp.Or(strings.Compare(a.ID, b.ID), cmp.Compare(a.Serial, b.Serial)) < 0
}

// newTask decodes a task's description, unless it can take that from like, which may be nil.
func newTask(from *master.Task, owner *master.Framework, host string, now int64, like *Task) *Task {
	t := &Task{Task: from, Owner: owner, Host: host, Has: AmountsOf(from.Resources), Started: from.Launched, since: now}
	if like != nil && like.Owner.Name == owner.Name && like.Host == host && bytes.Equal(like.Encoded, from.Encoded) {
		t.Name, t.Role, t.Text, t.Started = like.Name, like.Role, like.Text, cmp.Or(t.Started, like.Started)
	} else {
		t.describe()
	}
	if t.Started == 0 {
		first, _ := from.FirstTimestamp()
		t.Started = TimeOf(first)
	}
	t.setStatus(from.LatestGist())
	return t
}

func (t *Task) describe() {
	short := func(text []byte) string { return Short(string(text[:min(len(text), maxName+1)])) }
	name, labels := t.Caption(maxAttributes)
	t.Name = short(name)
	for r := range t.Resources.All() {
		t.Role = r.Role
		break
	}
	fields := []string{t.Name, t.ID, t.Owner.Name, t.Host, t.Role}
	for _, l := range labels {
		fields = append(fields, short(l[0])+"="+short(l[1]))
		if string(l[0]) == team.JobLabel {
			t.Name = jobName(t.Name, short(l[1]))
		}
	}
	t.Text = TextOf(append(fields, t.Name)...)
}

// jobName returns the name that people have given a job's task. The task itself has that name as DNS needs it: db.shop for the job
// shop/db, and log.db.shop for its sidecar log. A name of any other form stays.
func jobName(task, job string) string {
	parts := strings.Split(job, "/")
	slices.Reverse(parts)
	inDNS := strings.Join(parts, ".")
	if sidecar, found := strings.CutSuffix(task, "."+inDNS); found {
		return job + "/" + sidecar
	}
	if task == inDNS {
		return job
	}
	return task
}

func (t *Task) setStatus(last master.StatusGist) {
	t.Status = unique.Make(strings.ToLower(strings.TrimPrefix(t.State.String(), "TASK_"))).Value()
	switch {
	case !t.UnreachableSince.IsZero() && (t.Status == "lost" || t.Status == "unreachable"):
		t.Status = "unreachable"
	case master.Terminal(t.State) && last.State == t.State:
		t.Ended = TimeOf(last.Timestamp)
	case master.Terminal(t.State):
		t.Ended = t.since
	case t.Status == "staging" || t.Status == "starting":
		t.Health = "starting"
	case !last.Healthy && !last.Unhealthy || t.Status != "running":
		t.Health = "running"
	case last.Healthy:
		t.Health = "healthy"
	default:
		t.Health, t.Status = "unhealthy", "unhealthy"
	}
}

// TimeOf returns a status's timestamp as Unix time in milliseconds. Agents can say anything, so it is never in the future.
func TimeOf(timestamp float64) int64 {
	now := time.Now().UnixMilli()
	if at := timestamp * 1000; at >= 1 && at < float64(now) {
		return int64(at)
	}
	return now
}

// Tally sums up tasks.
type Tally struct {
	// ByStatus counts the tasks by their Status.
	ByStatus map[string]int
	// Active counts the active tasks, and Used is what they hold.
	Active int
	Used   Amounts

	volumes Volumes
}

func (y *Tally) add(t *Task, times int) {
	if y.ByStatus == nil {
		y.ByStatus = map[string]int{}
	}
	count(y.ByStatus, t.Status, times)
	if t.Active() {
		y.Active += times
		y.Used.add(y.volumes.Add(t, times), times)
	}
}

// count adds to a count, and removes it if it becomes zero.
func count[K comparable](counts map[K]int, key K, n int) {
	if counts[key] += n; counts[key] == 0 {
		delete(counts, key)
	}
}
