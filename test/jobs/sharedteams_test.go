//go:build linux

package jobs

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/miekg/dns"

	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team/group"
	"github.com/mezzo-cluster/mezzo/sdk/document"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// sharedSite is a master with shared teams, an agent, and job schedulers that have the cluster's key. operator is the administrator.
type sharedSite struct {
	*cluster.Cluster

	key       string
	listed    team.Schedulers
	documents replica.Client
}

func startSharedSite(t *testing.T) *sharedSite { return startSharedSiteWith(t, cluster.Site{}) }

// startSharedSiteWith is like startSharedSite, but takes extra settings.
func startSharedSiteWith(t *testing.T, site cluster.Site) *sharedSite {
	s := &sharedSite{}
	site.Master, site.SharedPolicies = s.writeLogins(t), true
	s.Cluster = newCluster(t, site)
	t.Cleanup(func() {
		for _, a := range s.Agents {
			a.End(syscall.SIGUSR1)
		}
		s.Master.End(syscall.SIGTERM)
		os.RemoveAll(s.MasterRuntime())
	})
	s.Master.Start()
	for _, a := range s.Agents {
		a.Start()
	}
	s.connect(s.Address)
	says(t, s.as("operator", "wait"), 0)
	says(t, s.apply(`admins = ["operator"]`, "--yes"), 0, "Applied", "no job scheduler answers")
	return s
}

// writeLogins writes the cluster's key and some people's credentials, and returns the master's settings for both.
func (s *sharedSite) writeLogins(t *testing.T) string {
	dir := t.TempDir()
	s.key = filepath.Join(dir, "cluster.key")
	must(t, os.WriteFile(s.key, []byte(strings.Repeat("5a", 32)+"\n"), 0o600))
	var entries []string
	for _, name := range []string{"operator", "alice", "bob", "old", "ci", "vera", "haproxy", "auditor", "daemon", "bin"} {
		entries = append(entries, fmt.Sprintf(`{"principal": %q, "secret": "%[1]s-secret"}`, name))
	}
	credentials := cluster.Write(t, dir, "credentials", `{"credentials": [`+strings.Join(entries, ",")+`]}`)
	return fmt.Sprintf("authentication \"basic\" { credentials_file = %q }\nauthentication \"shared\" { scheduler_key_file = %q }", credentials, s.key)
}

// connect prepares the client for the shared documents.
func (s *sharedSite) connect(addresses ...string) {
	masters, err := leader.New(leader.Config{Masters: addresses, Principal: "operator", Secret: "operator-secret"})
	must(s.T, err)
	s.documents = replica.Client{Masters: masters}
}

// as runs a mezzo command as the named user. The command is given the master's address, but no scheduler's address.
func (s *sharedSite) as(name string, args ...string) cluster.Result {
	return s.MezzoAs(cluster.Login{Principal: name, Secret: name + "-secret"}, args...)
}

func (s *sharedSite) apply(text string, flags ...string) cluster.Result {
	return s.as("operator", append([]string{"team", "apply", cluster.Write(s.T, s.T.TempDir(), "teams.hcl", text)}, flags...)...)
}

func (s *sharedSite) runSleeper(who, name string) {
	s.T.Helper()
	text := fmt.Sprintf("job %q {\n task {\n command = \"echo I am $(id -un); exec sleep 1000\"\n }\n update {\n drain = \"0s\"\n healthy_for = \"0s\"\n }\n}", name)
	says(s.T, s.as(who, "job", "run", cluster.Write(s.T, s.T.TempDir(), "job.hcl", text)), 0)
}

// tasks returns the IDs of the running tasks that the given user can see.
func (s *sharedSite) tasks(who string) (ids []string) {
	s.T.Helper()
	var all []struct{ ID string }
	must(s.T, json.Unmarshal([]byte(says(s.T, s.as(who, "ps", "-o", "json"), 0)), &all))
	for _, task := range all {
		ids = append(ids, task.ID)
	}
	return ids
}

// join starts a scheduler, adds it to the cluster's list of schedulers, and waits until it's a Raft voter.
func (s *sharedSite) join(settings string) *cluster.Jobs {
	s.T.Helper()
	raft := cluster.FreeAddress(s.T)
	j := s.NewJobs(fmt.Sprintf("cluster_key_file = %q\nraft_key_file = %[1]q\nencryption_key_file = %[1]q\nraft_listen = %q\n%s", s.key, raft, settings))
	if len(s.listed.Schedulers) == 0 {
		must(s.T, os.Mkdir(j.DataDir, 0o700))
		cluster.Write(s.T, j.DataDir, team.FounderFile, "")
	}
	j.Start()
	s.listed.Schedulers = append(s.listed.Schedulers, team.Address{Raft: raft, API: j.Address})
	s.writeList()
	must(s.T, s.schedulers().AwaitJoined(s.patience(), s.listed, raft))
	return j
}

// removeFirst removes the first scheduler from the cluster's list of schedulers, and waits until it has left the Raft group.
func (s *sharedSite) removeFirst() {
	s.T.Helper()
	first := s.listed.Schedulers[0]
	s.listed.Schedulers = s.listed.Schedulers[1:]
	s.writeList()
	must(s.T, s.schedulers().AwaitLeft(s.patience(), s.listed, first.Raft))
}

func (s *sharedSite) writeList() {
	must(s.T, replica.Edit(s.T.Context(), s.documents, replica.Schedulers, document.Masters, "", func(d *team.Schedulers) error {
		*d = s.listed
		return nil
	}))
}

// schedulers returns a client for the scheduler group that signs in with only the cluster's key.
func (s *sharedSite) schedulers() group.Client {
	login, err := leader.New(leader.Config{Masters: []string{s.Address}, Principal: team.Scheduler, Secret: team.Secret([]byte(strings.Repeat("5a", 32)), team.Scheduler)})
	must(s.T, err)
	return group.Client{Login: login}
}

func (s *sharedSite) patience() context.Context {
	ctx, cancel := context.WithTimeout(s.T.Context(), cluster.Timeout)
	s.T.Cleanup(cancel)
	return ctx
}

func resolves(server, name string) bool {
	answer, err := dns.Exchange(new(dns.Msg).SetQuestion(name, dns.TypeA), server)
	return err == nil && answer.Rcode == dns.RcodeSuccess
}

func TestSharedTeams(t *testing.T) {
	t.Parallel()
	s, names := startSharedSite(t), cluster.FreeAddress(t)
	j := s.join(fmt.Sprintf("dns_listen = %q", names))
	const shop, ml = "team \"shop\" {\n members = [\"alice\"]\n quota { limit = { cpus = 2 } }\n}\n", "team \"ml\" { members = [\"bob\"] }\n"

	says(t, s.apply(shop+ml, "--dry-run"), 0, "+ add team shop", `volumes = ["local/shop_"]`, "+ add the quota of role shop", "nothing has changed")
	says(t, s.apply(shop+ml), 1, "pass --yes")
	says(t, s.as("alice", "job", "status"), 1, "isn't a member")
	says(t, s.apply(shop+ml, "--yes"), 0, "Applied")
	says(t, s.apply(says(t, s.as("operator", "team", "export"), 0, shop[:12])), 0, "Nothing changes")
	says(t, s.as("operator", "team", "list"), 0, "alice", "cpus = 2")
	says(t, s.as("alice", "team", "list"), 1, "not allowed")
	says(t, s.apply("team \"x\" {\n quota { guarantee = { cpus = 999 } }\n}", "--yes"), 1, "set the quotas")
	says(t, s.as("operator", "job", "status", "--team", "x"), 1, "isn't a member")

	s.runSleeper("alice", "site")
	s.runSleeper("bob", "train")
	site := s.tasks("alice")
	if len(site) != 1 || len(s.tasks("bob")) != 1 || !resolves(names, "site.shop.mezzo.") {
		t.Fatalf("alice sees %v and bob %v; the name resolves: %v", site, s.tasks("bob"), resolves(names, "site.shop.mezzo."))
	}
	cluster.Eventually(t, "alice reads the log", func() error {
		if r := s.as("alice", "logs", site[0]); !strings.Contains(r.Stdout, "I am nobody") {
			return fmt.Errorf("%s", r)
		}
		return nil
	})
	says(t, s.as("bob", "logs", site[0]), 1)
	says(t, s.as("bob", "job", "status", "--team", "shop"), 1, "isn't a member")

	// Change the shop team's members and the ml team's DNS setting. The shop team must not resubscribe to the master,
	// because a change of members doesn't affect its subscription.
	says(t, s.apply("team \"shop\" { members = [\"old\"] }\nteam \"ml\" {\n members = [\"bob\"]\n dns = false\n}", "--yes"), 0, `members: ["alice"] -> ["old"]`, "keeps the quota")
	says(t, s.as("alice", "job", "status"), 1, "isn't a member")
	says(t, s.as("old", "job", "status"), 0, "site")
	says(t, s.as("bob", "job", "secret", "list"), 0)
	if n := strings.Count(j.Output(), "msg=subscribed team=shop"); n != 1 || resolves(names, "train.ml.mezzo.") {
		t.Errorf("shop has subscribed %d times; ml's name resolves: %v", n, resolves(names, "train.ml.mezzo."))
	}

	says(t, s.apply(ml, "--yes"), 0, "aren't in the file, and stay: shop")
	says(t, s.apply(ml, "--yes", "--prune"), 1, "team shop still has jobs: site")
	laterTeamGetsNothingUnasked(t, s, shop)
	if now := s.tasks("alice"); len(now) != 1 || now[0] != site[0] {
		t.Errorf("the tasks are %v, and were %v", now, site)
	}
	says(t, s.as("alice", "job", "stop", "--purge", "site"), 0)
	says(t, s.as("operator", "team", "remove", "shop", "--yes"), 0, "- remove team shop", "- remove the quota of role shop")
	says(t, s.as("operator", "team", "remove", "shop", "--yes"), 0, "Nothing changes")
	says(t, s.apply(shop, "--yes", "--force"), 1, "choose another name, or pass --reuse-name shop")
	says(t, s.apply(shop, "--yes", "--reuse-name", "shop"), 0, "an earlier team was named shop", "mezzo doctor --security")
	s.runSleeper("alice", "again")

	// If the master is down, a restarted scheduler uses the teams that it last knew about.
	s.Master.End(syscall.SIGTERM)
	j.End(syscall.SIGTERM)
	j.Start()
	cluster.Eventually(t, "the scheduler knows the team", func() error {
		if !resolves(names, "again.shop.mezzo.") {
			return errors.New("its name doesn't resolve")
		}
		return nil
	})
	s.Master.Start()
	says(t, s.as("operator", "wait"), 0)
}

// laterTeamGetsNothingUnasked removes the shop team while it has a job, as restoring a backup could. A new team with
// the same name gets that job only after it's given the old team's ID.
func laterTeamGetsNothingUnasked(t *testing.T, s *sharedSite, block string) {
	var id string
	must(t, replica.Edit(t.Context(), s.documents, replica.Teams, document.Cluster, "", func(d *team.Document) error {
		id = d.Teams["shop"].ID
		delete(d.Teams, "shop")
		return nil
	}))
	says(t, s.apply(block, "--yes"), 0, "+ add team shop")
	says(t, s.as("alice", "job", "status"), 1, "an earlier team named shop", id)
	says(t, s.as("alice", "job", "secret", "list"), 1, "an earlier team named shop")
	says(t, s.apply(strings.Replace(block, "\n", fmt.Sprintf("\nid = %q\n", id), 1), "--yes"), 0, "Applied")
	says(t, s.as("alice", "job", "status"), 0, "site")
}

// A team that's defined in one scheduler's configuration file becomes a shared team. Then two new schedulers replace
// that scheduler, and one of the two dies.
func TestSharedSchedulers(t *testing.T) {
	t.Parallel()
	s := startSharedSite(t)
	says(t, s.apply(`team "old" { members = ["alice"] }`, "--yes"), 0)
	says(t, s.as("operator", "team", "remove", "old", "--yes"), 1, "pass --force")
	says(t, s.as("operator", "team", "remove", "old", "--yes", "--force"), 0)
	cluster.Write(t, s.Site.Policies, "data.json", `{"admins": ["operator"], "teams": {"old": {"roles": ["legacy"], "users": ["nobody"]}}}`)
	first := s.join(fmt.Sprintf("team \"old\" {\n role = \"legacy\"\n principal = \"old\"\n secret_file = %q\n}", cluster.Write(t, t.TempDir(), "secret", "old-secret")))
	s.runSleeper("old", "site")
	before := s.tasks("old")

	says(t, s.apply("team \"old\" {\n members = [\"alice\"]\n roles = [\"legacy\"]\n}", "--yes", "--reuse-name=old"), 0, "Applied")
	says(t, s.as("alice", "job", "status"), 0, "site")
	second, _ := s.join(""), s.join("")
	says(t, s.as("operator", "job", "scheduler", "members", "-o", "json"), 0, `"shared_teams": true`, `"version"`)
	s.removeFirst() // the leader, which keeps running
	says(t, s.as("alice", "job", "status"), 0, "site")
	first.End(syscall.SIGTERM)
	second.Kill()
	s.removeFirst()
	s.runSleeper("alice", "more")
	if after := s.tasks("alice"); len(before) != 1 || len(after) != 2 || !slices.Contains(after, before[0]) {
		t.Errorf("the tasks are %v, and were %v", after, before)
	}
}
