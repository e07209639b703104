package launcher

import (
	"errors"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

const maxUnbacked = 5

func requesting(t *testing.T, principal, mem string) *container {
	t.Helper()
	r, err := resource.Parse("cpus:1;mem:"+mem, "*")
	if err != nil {
		t.Fatal(err)
	}
	return &container{spec: containerizer.Spec{Resources: r}, record: record{Principal: principal}}
}

// A tiny executor can't get around the limit by starting with a task and staying after the task has ended. Executors that an earlier
// release started are exempt.
func TestShrinkingNeedsBacking(t *testing.T) {
	t.Parallel()
	l := &Launcher{config: Config{Namespaces: true, MaxSmallContainers: maxUnbacked}}
	executor, tiny := requesting(t, "a", "32"), requesting(t, "a", "31.9").spec.Resources
	err := l.back(executor)
	for range maxUnbacked {
		err = errors.Join(err, l.back(requesting(t, "a", "31.9")))
	}
	if err = errors.Join(err, l.backAgain(requesting(t, "a", "32"), tiny)); err != nil {
		t.Fatal(err)
	}
	for range 2 { // the agent shuts it down after the second failure
		if err := l.backAgain(executor, tiny); sdk.CodeOf(err) != sdk.ResourceExhausted {
			t.Errorf("shrinking: %v", err)
		}
	}
}

// Sessions in large tasks can't use up the memory that is reserved for the agent, or other principals' allowance of small containers.
func TestSessionsTogether(t *testing.T) {
	t.Parallel()
	l := &Launcher{config: Config{Namespaces: true, MaxSmallContainers: maxUnbacked}}
	for _, want := range []struct {
		principal string
		sessions  int
	}{{"a", maxBackedByRoot + maxUnbacked}, {"b", maxUnbacked}} {
		root := requesting(t, want.principal, "1000000")
		err, n := l.back(root), -1
		for ; err == nil && n < 1000; n++ {
			err = l.back(&container{parent: root, spec: containerizer.Spec{Debug: true}, record: record{Principal: want.principal}})
		}
		if n != want.sessions {
			t.Errorf("principal %s got %d sessions, want %d", want.principal, n, want.sessions)
		}
	}
}

// Sessions that an executor's request no longer covers count as small containers, and leave room for those of others.
func TestSessionsOfShrunkenExecutors(t *testing.T) {
	t.Parallel()
	l := &Launcher{config: Config{Namespaces: true, MaxSmallContainers: maxUnbacked}}
	sessions := func(root *container, most int) (n int) {
		for n < most && l.back(&container{parent: root, spec: containerizer.Spec{Debug: true}, record: record{Principal: root.record.Principal}}) == nil {
			n++
		}
		return n
	}
	few, many, other := requesting(t, "a", "1000000"), requesting(t, "b", "1000000"), requesting(t, "c", "1000000")
	if err := errors.Join(l.back(few), l.back(many), l.back(other)); err != nil {
		t.Fatal(err)
	}
	sessions(few, 1+maxUnbacked)
	sessions(many, maxBackedByRoot-1-maxUnbacked)
	small := requesting(t, "", "32").spec.Resources
	if err := l.backAgain(many, small); sdk.CodeOf(err) != sdk.ResourceExhausted {
		t.Errorf("shrinking with many sessions: %v", err)
	}
	if err := l.backAgain(few, small); err != nil {
		t.Errorf("shrinking with few sessions: %v", err)
	}
	if n := sessions(few, 1000); n != 0 {
		t.Errorf("the shrunken executor got %d more sessions", n)
	}
	if n := sessions(other, 1000); n != 2*maxUnbacked {
		t.Errorf("another principal got %d sessions, want %d", n, 2*maxUnbacked)
	}
}
