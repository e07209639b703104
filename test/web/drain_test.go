//go:build linux

package web

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// gatedJob takes a path prefix as its format argument. An instance is ready once the file PREFIX-HOST exists, where HOST is its agent.
const gatedJob = `job "web" {
  task {
    command = "exec sleep 1000"
    port "http" {}
    ready { command = "test -e %s-$HOST" }
  }
  update {
    healthy_for = "0s"
    drain       = "0s"
  }
}`

// withTwoAgents starts agent0, agent1 and a scheduler. It also returns a function that runs `mezzo job`.
func withTwoAgents(t *testing.T) (*listedScene, func(...string) cluster.Result) {
	c := cluster.New(t, cluster.Site{Agents: 2})
	for n, a := range c.Agents {
		c.Site.Agent = fmt.Sprintf(`hostname = "agent%d"`, n)
		cluster.Write(t, a.Dir, "agent.hcl", c.AgentConfig(a))
	}
	c.Start()
	s := &listedScene{Cluster: c, scheduler: c.StartJobs()}
	return s, func(args ...string) cluster.Result {
		return c.Mezzo(append([]string{"job", "--scheduler", s.scheduler.Address}, args...)...)
	}
}

func TestDrainFailsForAQuorum(t *testing.T) {
	t.Parallel()
	s, job := withTwoAgents(t)
	const members = `job "db" {
	  count = 2
	  constraint "hostname" { max_per = 1 }
	  task {
	    command    = "exec sleep 1000"
	    member_env = { ME = "{name}" }
	    ready { command = "test $HOST = agent0" }
	  }
	}`
	s.succeed(job("run", "--detach", cluster.Write(t, s.Dir, "db.hcl", members)))
	cluster.Eventually(t, "one member is ready", func() error {
		if status := job("status", "db"); !strings.Contains(status.Stdout, "1 of 2 ready") {
			return fmt.Errorf("%v", status)
		}
		return nil
	})

	p := startBrowser(t).open(t, "http://"+s.Address+"/#/agents")
	p.click("agent0")
	p.click("Drain")
	p.until("(document.querySelector('dialog[open] .danger').click(), true)")
	p.shows("db keeps instance")
	p.until("(Date.now = (now => () => now() + 601000)(Date.now), true)")
	p.shows("The time to move is over, and jobs-default: db keeps instance", "agent0 Deactivated")
	if tasks := s.Mezzo("ps").Stdout; !strings.Contains(tasks, "agent0") {
		t.Errorf("the member was killed:\n%s", tasks)
	}
}

// Services move first, unless the user asks to kill all tasks at once.
func TestDrain(t *testing.T) {
	t.Parallel()
	s, job := withTwoAgents(t)
	c := s.Cluster
	gate := cluster.Write(t, c.Dir, "ready-agent0", "")
	s.succeed(c.Mezzo("agent", "deactivate", "agent1"))
	s.succeed(job("run", cluster.Write(t, c.Dir, "web.hcl", fmt.Sprintf(gatedJob, filepath.Join(filepath.Dir(gate), "ready")))))
	s.succeed(c.Mezzo("agent", "reactivate", "agent1"))

	p := startBrowser(t).open(t, "http://"+c.Address+"/#/agents")
	p.click("agent0")
	startDrain := func() {
		p.click("Drain")
		p.until("(document.querySelector('dialog[open] .danger').click(), true)")
		p.shows("Services are moving", "(1 left)", "agent0 Deactivated")
	}
	startDrain()
	p.check()
	for _, event := range []string{"mousePressed", "mouseReleased"} { // a click beside the dialog
		p.do("Input.dispatchMouseEvent", fields{"type": event, "x": 5, "y": 5, "button": "left", "clickCount": 1})
	}
	p.until("document.querySelector('dialog[open]')")
	if tasks := c.Mezzo("ps").Stdout; !strings.Contains(tasks, "agent0") {
		t.Fatalf("the instance was killed before its replacement was ready:\n%s", tasks)
	}

	p.click("Cancel")
	cluster.Eventually(t, "the notice is withdrawn", func() error {
		if log := c.Master.Output(); !strings.Contains(log, "drain notice withdrawn") {
			return errors.New("the master hasn't logged that")
		}
		return nil
	})

	startDrain()
	cluster.Write(t, c.Dir, "ready-agent1", "")
	p.shows("agent0 Drained")
	p.until("!document.querySelector('dialog')")
	if status := job("status", "web"); !strings.Contains(status.Stdout, "1 of 1 ready") {
		t.Error(status)
	}

	p.visit("/agents")
	p.click("agent1")
	p.click("Drain")
	p.until("(document.querySelector('dialog[open] [type=checkbox]').click(), true)")
	p.until("(document.querySelector('dialog[open] .danger').click(), true)")
	p.shows("agent1 Drained")
}
