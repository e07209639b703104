//go:build linux

package web

import (
	"fmt"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// What a team's member and an administrator see when things go wrong. The subtests share a cluster, and each needs those before it.
func TestMishaps(t *testing.T) {
	t.Parallel()
	s := newListedSceneWith(t, func(c *cluster.Cluster) string { return c.Plugin("volume", "local", "") })
	s.submit(t, `{"jobs": [
		{"name": "db", "update": {"healthy_for": "0s", "drain": "0s"}, "task": {"command": "exec sleep 1000", "cpus": 0.1, "mem": 32,
			"volume": [{"path": "data", "name": "shop_db", "size": "16MiB"}]}},
		{"name": "report", "type": "batch", "task": {"command": "exec sleep 1000", "cpus": 0.1, "mem": 32}},
		{"name": "mail", "update": {"max_failures": 2}, "task": {"command": "exit 3", "cpus": 0.1, "mem": 32}}]}`)
	p := startBrowser(t).open(t, "https://"+s.Address+"/?team=shop#/jobs/db")
	p.signIn(member)
	p.run("a session and a form survive a restart", s.restartWithAnOpenForm)
	p.run("never deployed", s.neverDeployed)
	p.run("find", s.find)
	p.run("why", s.whyAtTheLimit)
	p.run("a viewer can't roll back", s.viewerOfVersions)
	p.run("a teammate's run", s.runOfATeammate)
	p.run("drain with a volume", s.drainWithAVolume)
}

func (s *listedScene) restartWithAnOpenForm(p *page) {
	p.shows("db Running")
	p.click("Scale")
	p.fill("dialog input", "7")
	s.Master.Kill()
	p.shows("No connection to the leading master")
	s.Master.Start()
	p.hides("No connection")
	p.hides("out of date")
	p.shows("alice", "db Running")
	p.until("document.querySelector('dialog[open] input').value === '7'")
	p.click("Cancel")
}

func (s *listedScene) neverDeployed(p *page) {
	p.visit("/jobs/mail", "Version 1 failed", "Last progress")
	p.until(`/Last failure .*? \(attempt \d+\)/.test(%s)`, pageText)
	p.hides("Deployed")
	s.submit(p.t, `{"stop": ["mail"]}`)
}

func (s *listedScene) find(p *page) {
	p.press("?")
	p.fill("dialog input", "db")
	p.shows("db running job, team shop", "shop_db volume on node-1, team shop")
	p.until(`/db running task …\S+ on node-1/.test(%s)`, pageText)
	p.check()
	p.press("Enter")
	p.until("document.title === 'db · Mezzo'")

	p.press("?")
	p.fill("dialog input", "e") // this is in the IDs of frameworks and agents, too
	p.shows("report running job", "node-1 active agent")
	p.until("[...document.querySelectorAll('.finder a span')].map(e => /e/i.test(e.innerText)).every((named, n, all) => named || !all[n + 1])")
	p.fill("dialog input", "shop_db")
	p.hides("running job")
	p.shows("shop_db volume")
	p.press("Enter")
	p.shows("shop_db Present")
}

func (s *listedScene) whyAtTheLimit(p *page) {
	s.succeed(s.Mezzo("quota", "set", "shop", "--limit", "cpus:0.9"))
	s.submit(p.t, `{"jobs": [{"name": "web", "count": 4, "task": {"command": "exec sleep 1000", "cpus": 0.25, "mem": 32}}]}`)
	p.visit("/why")
	p.click("jobs-shop")
	p.shows("quota", "shop has 0.7 of 0.9 cpus")
	p.hides("It declined these agents")
	s.submit(p.t, `{"stop": ["web"]}`)
}

func (s *listedScene) viewerOfVersions(p *page) {
	s.submit(p.t, `{"scale": {"web": 0}}`)
	p.click("Sign out")
	p.shows("Sign in to Mezzo")
	p.signIn(viewer)
	p.shows("vera")
	p.visit("/jobs/web/versions", "Not allowed")
	p.until("%s.disabled", control("Roll back to 1"))
}

func (s *listedScene) runOfATeammate(p *page) {
	p.click("Sign out")
	p.signIn(operator)
	p.shows("operator")
	p.visit("/jobs/report", "report Running")
	p.click("Run now")
	p.shows("alice has started this job, and its run hasn't ended")
	p.click("Cancel")
}

func (s *listedScene) drainWithAVolume(p *page) {
	p.visit("/agents")
	p.click("node-1")
	p.click("Drain")
	p.shows("These local volumes stay on the machine: shop_db (db)", "node-1 Active")
	p.inspect("drain-volumes")
	p.agree()
	p.shows("Done, with these notes", "jobs-shop: these local volumes stay on the machine: shop_db", "node-1 Drained")
	p.click("Close")
}

func TestUnreachable(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{
		NoAuthorizer: true, NoIsolator: true, Agent: `hostname = "node-1"`, Master: "agent_ping_timeout = \"1s\"\nmax_agent_ping_timeouts = 2",
	})
	c.Agents[0].Kill()
	cluster.Eventually(t, "the agent is unreachable", func() error {
		var inactive []struct{ State string }
		if err := c.Get("/inactive-agents", &inactive); err != nil || !strings.Contains(fmt.Sprint(inactive), "unreachable") {
			return fmt.Errorf("got %v, %w", inactive, err)
		}
		return nil
	})
	c.Master.Kill()
	c.Master.Start()
	cluster.Eventually(t, "the master is back", func() error { return c.Get("/state", nil) })
	p := startBrowser(t).open(t, "http://"+c.Address+"/#/agents")
	p.shows("node-1 Unreachable ?")
	p.click("node-1")
	p.shows("the master can't tell which tasks it runs")
	c.Agents[0].Start()
	p.shows("node-1 Active", "0 active tasks")
}
