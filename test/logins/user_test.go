//go:build linux

package logins

import (
	"encoding/json"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team"
	"github.com/mezzo-cluster/mezzo/sdk/document"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

func documentsOf(t *testing.T, c *cluster.Cluster) replica.Client {
	t.Helper()
	masters, err := leader.New(leader.Config{Masters: []string{c.Address}, Principal: operator.Principal, Secret: operator.Secret})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(masters.Close)
	return replica.Client{Masters: masters}
}

func TestManagingUsers(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, movingSite(t))
	teams, _ := json.Marshal(team.Document{AdminGroups: []string{"ops"}, Teams: map[string]team.Team{"web": team.New("web", "alice")}})
	if _, err := documentsOf(t, c).Write(t.Context(), "", document.Change{Key: replica.Teams, Audience: document.Cluster, Data: teams}); err != nil {
		t.Fatal(err)
	}
	alice := addUser(t, c, "alice")
	addUser(t, c, "root", "--group", "ops")
	t.Run("refusals", func(t *testing.T) { refusals(t, c, alice) })
	t.Run("import", func(t *testing.T) { importing(t, c) })
	t.Run("own secret", func(t *testing.T) { ownSecret(t, c, alice) })
	expect(t, c.Mezzo("user", "remove", "alice"), 0, "still listed in team web")
}

func refusals(t *testing.T, c *cluster.Cluster, alice cluster.Login) {
	t.Helper()
	expect(t, c.Mezzo("user", "add", "alice"), 1, "exists already")
	expect(t, c.Mezzo("user", "add", "web"), 1, "--for-team")
	expect(t, c.Mezzo("user", "add", "mezzo-jobs"), 2, "job scheduler")
	expect(t, c.Mezzo("user", "add", "a:b"), 2, "no colons")
	expect(t, c.Mezzo("user", "add", "bob", "--ask"), 2, "needs a terminal")
	expect(t, c.Mezzo("user", "add", "bob", "--from-file", cluster.Write(t, t.TempDir(), "secret", "short")), 1, "at least 8")
	expect(t, c.Mezzo("user", "remove", "alicia"), 1, "there is no user")
	expect(t, c.Mezzo("user", "remove", "operator"), 1, "yourself")
	expect(t, c.Mezzo("user", "set-groups", "root"), 1, "last user who is an administrator")
	expect(t, c.MezzoAs(cluster.Login{}, "user", "remove", "root", "--recover", filepath.Join(c.Dir, "master.hcl")), 1, "last user who is an administrator")
	expect(t, c.Mezzo("user", "passwd"), 1, "only a user from")
	expect(t, c.MezzoAs(alice, "user", "list"), 1, "not allowed")
	expect(t, c.MezzoAs(alice, "user", "passwd", "root"), 1, "not allowed")
}

func importing(t *testing.T, c *cluster.Cluster) {
	t.Helper()
	file := cluster.Write(t, t.TempDir(), "credentials", "\ufeff"+`{"credentials": [
		{"principal": "web", "secret": "spark"}, {"principal": "carol", "secret": "chosen-by-carol", "groups": ["db"]}, {"principal": "alice", "secret": "x"}]}`)
	expect(t, c.Mezzo("user", "import", file), 1, "--for-team")
	expect(t, c.Mezzo("user", "import", file, "--for-team"), 0, "Added carol, web.")
	expect(t, c.MezzoAs(cluster.Login{Principal: "carol", Secret: "chosen-by-carol"}, "whoami"), 0, "db")
	expect(t, c.MezzoAs(cluster.Login{Principal: "alice", Secret: "x"}, "whoami"), 1, "wrong principal or secret")
	expect(t, c.Mezzo("user", "list"), 0, "carol")
	stored, err := documentsOf(t, c).Get(t.Context(), replica.Logins)
	if err != nil || strings.Contains(string(stored.Data)+c.Master.Output(), "chosen-by-carol") {
		t.Errorf("the document or the log has a secret: %s, %v", stored.Data, err)
	}
}

func ownSecret(t *testing.T, c *cluster.Cluster, alice cluster.Login) {
	t.Helper()
	p := newPerson(t)
	expect(t, p.login(alice, "http://"+c.Address), 0, "Logged in as alice")
	session := cluster.Ask(t, http.MethodPost, c.Address, "/auth/session", "", nil, alice.Header()...)
	cookie, _, _ := strings.Cut(session.Header.Get("Set-Cookie"), ";")
	if r := cluster.Ask(t, http.MethodGet, c.Address, "/state", "", nil, "Cookie", cookie); r.Status != http.StatusOK {
		t.Fatalf("the session doesn't work: %d %s", r.Status, r.Body)
	}

	terminal := cluster.InTerminal(t, p.cmd("user", "passwd", "--ask"))
	for _, question := range []string{"New secret: ", "Repeat it: "} {
		terminal.Expect(question)
		terminal.Type("a new sécret\n")
	}
	terminal.Exits(0)
	expect(t, p.run("whoami"), 0, "alice")
	expect(t, c.MezzoAs(cluster.Login{Principal: "alice", Secret: "a new sécret"}, "whoami"), 0, "alice")
	expect(t, c.MezzoAs(alice, "whoami"), 1, "wrong principal or secret")
	if r := cluster.Ask(t, http.MethodGet, c.Address, "/state", "", nil, "Cookie", cookie); r.Status != http.StatusUnauthorized {
		t.Errorf("the session has outlived its secret: %d", r.Status)
	}
}

// A user is removed, and then the leading master hangs. The user sends no request in between, so the scheduler and the
// agent must learn of the removal on their own.
func TestRemovedUserStaysOut(t *testing.T) {
	t.Parallel()
	site := movingSite(t)
	site.NoAuthorizer = true
	site.Master += `allow_anonymous = ["reads"]` // for finding the leader
	c, masters := cluster.StartThreeMasters(t, site)
	alice, bob := addUser(t, c, "alice"), addUser(t, c, "bob")
	jobs := c.NewJobs(fmt.Sprintf("team \"web\" {\nprincipal = \"operator\"\nsecret_file = %q\nmembers = [\"alice\", \"bob\"]\n}",
		cluster.Write(t, t.TempDir(), "secret", operator.Secret)))
	jobs.Start()
	jobs.AwaitLog("msg=subscribed")
	check := func(who cluster.Login, want int) {
		t.Helper()
		for address, path := range map[string]string{c.Agents[0].Address: "/flags", jobs.Address: "/v1/teams"} {
			if got := statusOf(t, who, address, path); got != want {
				t.Errorf("%s gets status %d for %s, want %d", who.Principal, got, path, want)
			}
		}
	}
	check(alice, http.StatusOK)
	check(cluster.Login{Principal: "alice", Secret: bob.Secret}, http.StatusUnauthorized)
	p := newPerson(t)
	expect(t, p.login(bob, "http://"+c.Address, "--scheduler", jobs.Address), 0, "Logged in")
	expect(t, p.run("job", "status"), 0, "")

	expect(t, c.Mezzo("user", "remove", "alice"), 0, "Removed alice")
	first := c.Address
	c.SignalMaster(first, syscall.SIGSTOP)
	c.AwaitLeader(without(masters, first), "")
	expect(t, c.MezzoAs(alice, "whoami"), 1, "wrong principal or secret")
	expect(t, p.run("whoami"), 0, "bob")
	cluster.Eventually(t, "the scheduler and the agent ask the new leader", func() error {
		if statusOf(t, bob, jobs.Address, "/v1/teams") != http.StatusOK || statusOf(t, bob, c.Agents[0].Address, "/flags") != http.StatusOK {
			return fmt.Errorf("%s is refused", bob.Principal)
		}
		return nil
	})

	for _, m := range masters {
		c.SignalMaster(m, syscall.SIGSTOP)
		defer c.SignalMaster(m, syscall.SIGCONT)
	}
	check(alice, http.StatusServiceUnavailable)
	check(bob, http.StatusOK)
}

func without(all []string, one string) (rest []string) {
	for _, address := range all {
		if address != one {
			rest = append(rest, address)
		}
	}
	return rest
}
