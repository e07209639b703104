package adhoc

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

func TestLimitsOfAnOwner(t *testing.T) {
	t.Parallel()
	table, _ := Recover(t.Context(), Config{}, nil, nil)
	add := func(owner string, n int) (*Container, error) {
		c := &Container{Name: fmt.Sprint(owner, ".", n), ID: fmt.Sprint(owner, n), Owner: owner, Life: newLife()}
		return c, table.makeRoom(c, &Launch{})
	}
	for n := range maxKept + maxRunning {
		c, err := add("busy", n)
		if err != nil {
			t.Fatalf("container %d: %v", n, err)
		}
		if n < maxKept {
			c.end.At = time.Unix(int64(n), 0)
			c.ended.reach()
			c.cleaned.reach()
		}
	}
	if n := len(table.All()); n != maxKept || table.Get(fmt.Sprint("busy.", maxRunning-1)) != nil {
		t.Errorf("%d containers are kept, want the newest %d", n, maxKept)
	}
	if _, err := add("busy", -1); !errors.Is(err, ErrTooMany) {
		t.Errorf("one more running container: %v", err)
	}
	if _, err := add("other", 0); err != nil {
		t.Errorf("another owner: %v", err)
	}
}

// Each mapping of a port adds rules to the machine's firewall, so the containers in a tree can't map the same port again and again.
func TestPortIsMappedOnce(t *testing.T) {
	t.Parallel()
	table, _ := Recover(t.Context(), Config{}, nil, nil)
	ports := func(first, last uint32) resource.Resources {
		r, err := resource.Parse(fmt.Sprintf("ports:[%d-%d]", first, last), "*")
		if err != nil {
			t.Fatal(err)
		}
		return r
	}
	add := func(name string, port uint32, networks ...string) error {
		l := &Launch{Available: ports(31000, 31009)}
		for _, n := range networks {
			l.Spec.Networks = append(l.Spec.Networks, isolator.Network{Name: n, Ports: []isolator.PortMapping{{HostPort: port}}})
		}
		return table.makeRoom(&Container{Name: name, ID: name, Resources: ports(port, port), Life: newLife()}, l)
	}
	if err := errors.Join(add("task.a", 31001, "blue"), add("task.b", 31000, "blue"), add("task.c", 31002, "blue"), add("task.d", 31002)); err != nil {
		t.Fatal(err)
	}
	for name, network := range map[string]string{"task.e": "blue", "task.b.e": "red"} {
		if err := add(name, 31001, network); err == nil || !strings.Contains(err.Error(), "host_port 31001 can't be mapped: container task.a") {
			t.Errorf("%s: %v", name, err)
		}
	}
	if err := add("task.a", 31001, "blue"); !errors.Is(err, ErrExists) {
		t.Errorf("a repeated launch: %v", err)
	}
	table.Get("task.a").ended.reach()
	if err := add("task.f", 31001, "blue"); err != nil {
		t.Errorf("after the first container's end: %v", err)
	}
}

// Launches under the same root container run one at a time, so they can't claim the same resources. They block nothing else.
func TestLaunchesInARootTakeTurns(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		table, _ := Recover(t.Context(), Config{}, nil, nil)
		cpu, _ := resource.Parse("cpus:1", "*")
		add := func(name string) error {
			return table.makeRoom(&Container{Name: name, ID: name, Resources: cpu, Life: newLife()}, &Launch{Available: cpu})
		}
		done, _ := table.adding.Take(t.Context(), "busy", 1)
		results := make(chan error, 2)
		go func() { results <- add("busy.a") }()
		go func() { results <- add("busy.b") }()
		synctest.Wait()
		if len(results) > 0 {
			t.Error("a launch didn't wait for its turn")
		}
		table.Handle(t.Context(), containerizer.Started{ID: "other"})
		if err := add("other.a"); err != nil {
			t.Error(err)
		}
		done()
		if first, second := <-results, <-results; (first == nil) == (second == nil) {
			t.Errorf("only one of them fits, but got %v and %v", first, second)
		}
	})
}

// A client that has seen a container's end can't kill it any more, even if it isn't cleaned up yet.
func TestKillAfterTheEnd(t *testing.T) {
	t.Parallel()
	table, _ := Recover(t.Context(), Config{}, nil, nil)
	c := &Container{Name: "task.child", ID: idPrefix + "child", Life: newLife()}
	if err := table.makeRoom(c, &Launch{}); err != nil {
		t.Fatal(err)
	}
	c.advance(containerizer.Exited{})
	if err := table.Kill(t.Context(), c.ID, syscall.SIGKILL); !errors.Is(err, containerizer.ErrUnknownContainer) {
		t.Errorf("Kill: %v", err)
	}
}

// slowToLaunch is a containerizer that knows a container only once gate is closed. The container never starts.
type slowToLaunch struct {
	containerizer.Containerizer

	gate             chan struct{}
	known, destroyed bool
}

func (s *slowToLaunch) Launch(context.Context, containerizer.Spec) error {
	<-s.gate
	s.known = true
	return nil
}

func (s *slowToLaunch) Destroy(context.Context, string) { s.destroyed = s.known }

func TestKillBeforeTheContainerizerKnowsTheContainer(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		slow := &slowToLaunch{gate: make(chan struct{})}
		table, _ := Recover(t.Context(), Config{Containerizer: slow, Store: mapStore{records: map[string][]byte{}}}, nil, nil)
		go func() { _, _ = table.Launch(t.Context(), Launch{Name: "task.a"}) }()
		synctest.Wait()
		if err := table.Kill(t.Context(), table.Get("task.a").ID, syscall.SIGKILL); err != nil {
			t.Fatal(err)
		}
		close(slow.gate)
		if synctest.Wait(); !slow.destroyed {
			t.Error("the kill was accepted, but the launch continues")
		}
	})
}
