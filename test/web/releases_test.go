//go:build linux

package web

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/test/cluster"
)

const (
	// storeProject is a migration and a service. Its format arguments are their commands, and further jobs.
	storeProject = `{"jobs": [
		{"name": "store/migrate", "type": "batch", "task": {"command": %q, "cpus": 0.1, "mem": 32}},
		{"name": "store/web", "after": ["store/migrate"], "update": {"healthy_for": "0s", "drain": "0s"},
		 "task": {"command": %q, "cpus": 0.1, "mem": 32}}%s]}`
	// storeMail is a job in a subgroup.
	storeMail = `, {"name": "store/mail/sender", "count": 0, "task": {"command": "true"}}`
)

// release submits the project as a member. The service's command names the commit, which is a digit repeated 40 times.
func (s *listedScene) release(t *testing.T, digit, migration, more string) {
	t.Helper()
	body := fmt.Sprintf(storeProject, migration, "echo commit "+digit+"; exec sleep 100000", more)
	path := "/ui/jobs/v1/jobs?release=true&commit=" + strings.Repeat(digit, 40)
	cluster.Eventually(t, "the scheduler takes a release", func() error {
		r := cluster.Ask(t, http.MethodPost, s.Address, path, "application/json", []byte(body), member.Header()...)
		if r.Status != http.StatusOK {
			return fmt.Errorf("%d %s", r.Status, r.Body)
		}
		return nil
	})
}

// The pages reach the scheduler through the master, with the default policies. Each subtest starts where the previous one left off.
func TestReleasePage(t *testing.T) {
	t.Parallel()
	s := newListedScene(t)
	p := startBrowser(t).open(t, "https://"+s.Address+"/#/jobs")
	p.signIn(member)
	p.run("list", s.listReleases)
	p.run("links", s.linksToReleases)
	p.run("a viewer", s.viewReleases)
	p.run("roll back", s.rollBackGroup)
	p.run("somebody else's release", s.overtakenRollback)
}

func (s *listedScene) listReleases(p *page) {
	p.shows("No jobs yet")
	p.visit("/jobs/store%2F", "The group store/ has no releases")
	s.release(p.t, "1", "true", "")
	p.shows("Release 1 is current", "1 Current", "alice 1111111111 Migrations that ran: store/migrate")
	p.hides("Roll back")
	s.release(p.t, "2", "true", "")
	p.shows("Release 2 is current", "1 Deployed")
	s.release(p.t, "3", "echo add a column", storeMail)
	p.shows("Release 3 is current")
	s.release(p.t, "4", "exit 3", storeMail)
	p.shows("4 Rolled back", "4444444444 Failed, and went back to release 3: store/migrate has failed", "3 Current", "4 releases")
	p.until("%s && %s", control("Roll back to 1"), control("Roll back to 2"))
	p.until("!%s && !%s", control("Roll back to 3"), control("Roll back to 4"))
	p.inspect("releases")
}

func (*listedScene) linksToReleases(p *page) {
	p.click("Show its jobs")
	p.shows("store/mail/ Group of 1 job Releases")
	p.inspect("releases-jobs")
	p.click("Releases") // the last link is the subgroup's
	p.shows("The group store/mail/ has no releases")
	p.click("the releases of store/")
	p.shows("Release 3 is current")
	p.visit("/jobs/store%2Fweb", "echo commit 3")
	p.click("Releases")
	p.shows("Release 3 is current")
}

func (*listedScene) viewReleases(p *page) {
	p.click("Sign out")
	p.signIn(viewer)
	p.shows("Release 3 is current", "Not allowed:")
	p.until("%s.disabled && %s.disabled", control("Roll back"), control("Roll back to 1"))
	p.inspect("releases-viewer")
	p.click("Sign out")
	p.signIn(member)
}

func (*listedScene) rollBackGroup(p *page) {
	p.click("Roll back")
	p.shows("Roll store/ back to release 2?", "These migrations have run since, and aren't undone: store/migrate.")
	p.inspect("releases-confirm")
	p.agree()
	p.shows("Release 5 is current", "2222222222 A rollback to release 2")
	p.hides("Roll back to 2")
	p.visit("/jobs", "store/mail/sender Stopped")
	p.visit("/jobs/store%2Fweb", "store/web Running", "echo commit 2")
	p.click("Releases")
	p.confirm("Roll back to 3")
	p.shows("Release 6 is current", "3333333333 A rollback to release 3")
}

func (s *listedScene) overtakenRollback(p *page) {
	p.click("Roll back to 1")
	s.release(p.t, "7", "true", "")
	p.shows("Release 7 is current")
	p.agree()
	p.shows("store/ is at release 7, not 6")
	p.click("Cancel")
	p.shows("7 releases")
}
