//go:build linux

package e2e

import (
	"strings"
	"testing"
	"time"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

func grace(d time.Duration) cluster.Change {
	return func(t *mesos.TaskInfo) {
		t.KillPolicy = &mesos.KillPolicy{GracePeriod: &mesos.DurationInfo{Nanoseconds: new(int64)}}
		*t.KillPolicy.GracePeriod.Nanoseconds = int64(d)
	}
}

// stubborn is a task that ignores SIGTERM, as do its children, and says so when it has got that far.
func stubborn(id string, changes ...cluster.Change) *mesos.TaskInfo {
	return cluster.Shell(id, `trap "echo asked" TERM; sh -c 'trap "" TERM; echo ready; while :; do sleep 0.1; done' & while :; do wait; done`, changes...)
}

// readied waits until a task has written a word to its output.
func readied(t *testing.T, c *cluster.Cluster, f *cluster.Framework, task, word string) {
	t.Helper()
	cluster.Eventually(t, task+" says "+word, func() error {
		if err := has(f, c.Agents[0], task, "stdout"); err != nil {
			return err
		}
		if out := f.SandboxFile(c.Agents[0], task, "stdout"); !strings.Contains(out, word) {
			return errNotYet(out)
		}
		return nil
	})
}

type errNotYet string

func (e errNotYet) Error() string { return "not yet: " + string(e) }

func TestKill(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{})
	f := cluster.Subscribe(t, c, cluster.Capable(mesos.FrameworkInfo_Capability_TASK_KILLING_STATE))
	f.Run(cluster.Sleeper("plain"), stubborn("stubborn", grace(500*time.Millisecond)), stubborn("override", grace(time.Hour)),
		cluster.Shell("clean", `trap "echo cleaned up; exit 0" TERM; echo ready; while :; do sleep 0.1; done`, grace(time.Hour)), stubborn("now"), stubborn("default"))
	for _, id := range []string{"stubborn", "override", "clean", "now", "default"} {
		readied(t, c, f, id, "ready")
	}
	var all []int
	for _, id := range []string{"plain", "stubborn", "override", "clean", "now", "default"} {
		for _, p := range cluster.ProcessesOf(t, f.Await(id, mesos.TaskState_TASK_RUNNING)) {
			all = append(all, p.PID)
		}
	}
	asked := time.Now()
	f.Kill("plain", -1)
	f.Kill("stubborn", -1)
	f.Kill("override", 600*time.Millisecond)
	f.Kill("clean", -1)
	f.Kill("now", 0)
	f.Kill("default", -1)
	for id, message := range map[string]string{
		"plain": "Command terminated with signal Terminated", "stubborn": "Command terminated with signal Killed",
		"override": "Command terminated with signal Killed", "clean": "Command exited with status 0", "now": "Command terminated with signal Killed",
		"default": "Command terminated with signal Killed",
	} {
		if s := f.End(id, "STARTING RUNNING KILLING KILLED"); s.GetMessage() != message {
			t.Errorf("%s: %q, want %q", id, s.GetMessage(), message)
		}
	}
	ended := func(id string) time.Duration {
		s := f.End(id, "STARTING RUNNING KILLING KILLED")
		return time.UnixMicro(int64(s.GetTimestamp() * 1e6)).Sub(asked)
	}
	if d := ended("stubborn"); d < 450*time.Millisecond {
		t.Errorf("SIGKILL came after %v, before the task's grace of 500 ms was over", d)
	}
	if d := ended("default"); d < 2900*time.Millisecond || d > 20*time.Second {
		t.Errorf("SIGKILL came after %v to a task of which nobody has said a grace", d)
	}
	if out := f.SandboxFile(c.Agents[0], "default", "stdout"); !strings.Contains(out, "asked") {
		t.Errorf("no SIGTERM came first: %q", out)
	}
	if out := f.SandboxFile(c.Agents[0], "clean", "stdout"); !strings.Contains(out, "cleaned up") {
		t.Errorf("the task could not clean up: %q", out)
	}
	gone(t, all)
}

// A second kill can only shorten the grace period.
func TestKillAgain(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{})
	f := cluster.Subscribe(t, c)
	f.Run(stubborn("shrinks"), stubborn("grows"), stubborn("later"))
	for _, id := range []string{"shrinks", "grows", "later"} {
		readied(t, c, f, id, "ready")
	}
	asked := time.Now()
	f.Kill("shrinks", time.Hour)
	readied(t, c, f, "shrinks", "asked")
	f.Kill("grows", time.Second)
	f.Kill("grows", time.Hour)
	meanwhile(t, 2*time.Second, "the task with an hour of grace lives", func() error {
		if h := f.History("shrinks"); cluster.States(h) != "STARTING RUNNING" {
			return errNotYet(cluster.States(h))
		}
		return nil
	})
	f.Kill("shrinks", 2*time.Second) // from when it was first asked, which is over
	f.Kill("later", 1500*time.Millisecond)
	shrunk, later := f.End("shrinks", "STARTING RUNNING KILLED"), f.End("later", "STARTING RUNNING KILLED")
	if shrunk.GetTimestamp() >= later.GetTimestamp() {
		t.Errorf("what was asked first ended at %f, what has been asked since at %f", shrunk.GetTimestamp(), later.GetTimestamp())
	}
	f.End("grows", "STARTING RUNNING KILLED")
	if d := time.Since(asked); d > 30*time.Second {
		t.Errorf("it took %v", d)
	}
}

func TestKillUnknown(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{})
	aware, plain := cluster.Subscribe(t, c), cluster.Subscribe(t, c, cluster.With(func(i *mesos.FrameworkInfo) { i.Capabilities = nil }))
	aware.Kill("never-launched", -1)
	plain.Kill("never-launched", -1)
	aware.Await("never-launched", mesos.TaskState_TASK_UNKNOWN)
	plain.Await("never-launched", mesos.TaskState_TASK_LOST)
}

func TestMaxCompletionTime(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{})
	f := cluster.Subscribe(t, c)
	task := stubborn("bounded")
	limit := int64(time.Second)
	task.MaxCompletionTime = &mesos.DurationInfo{Nanoseconds: &limit}
	f.Launch(task)
	if s := f.End("bounded", "STARTING RUNNING FAILED"); s.GetReason() != mesos.TaskStatus_REASON_MAX_COMPLETION_TIME_REACHED {
		t.Errorf("the reason is %s", s.GetReason())
	}
	// There is no grace: nobody has asked it to end by itself.
	if out := f.SandboxFile(c.Agents[0], "bounded", "stdout"); strings.Contains(out, "asked") {
		t.Errorf("SIGTERM came first: %q", out)
	}
}

func TestKillGracePeriod(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{NoIsolator: true, Agent: `kill_grace_period = "4s"`})
	f := cluster.Subscribe(t, c)
	f.Run(stubborn("stubborn"))
	readied(t, c, f, "stubborn", "ready")
	asked := time.Now()
	f.Kill("stubborn", -1)
	if f.End("stubborn", "STARTING RUNNING KILLED"); time.Since(asked) < 4*time.Second {
		t.Errorf("SIGKILL came after %v, before the agent's grace period was over", time.Since(asked))
	}
}
