//go:build linux

package jobs

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/miekg/dns"

	"github.com/mezzo-cluster/mezzo/sdk/leader"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// TestTeams uses TLS everywhere, and sends all requests through a follower.
func TestTeams(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	says(t, cluster.Command(t, "mezzo", "tls", "init", "--dir", dir, "--host", "here,127.0.0.1"), 0)
	files := fmt.Sprintf("cert_file = \"%s/cert.pem\"\nkey_file = \"%[1]s/key.pem\"\nca_file = \"%[1]s/ca.pem\"\n", filepath.Join(dir, "here"))
	logins, entries := map[string]leader.Login{}, []string{}
	for name, group := range map[string]string{"operator": "x", "web": "x", "alice": "shop", "haproxy": "x", "mallory": "x"} {
		logins[name] = leader.Login{Principal: name, SecretFile: cluster.Write(t, dir, name, name+"-secret"), CAFile: filepath.Join(dir, "here", "ca.pem")}
		entries = append(entries, fmt.Sprintf(`{"principal": %q, "secret": "%[1]s-secret", "groups": [%q]}`, name, group))
	}
	secure := fmt.Sprintf("tls {\n%s}\nauthentication \"basic\" { credentials_file = %q }\n", files, cluster.Write(t, dir, "credentials", `{"credentials": [`+strings.Join(entries, ",")+`]}`))
	c := newCluster(t, cluster.Site{Master: secure + fmt.Sprintf("agent_listen = %q", cluster.FreeAddress(t)), Agent: secure})
	t.Cleanup(func() {
		c.Agents[0].End(syscall.SIGUSR1)
		c.Master.End(syscall.SIGTERM)
		os.RemoveAll(c.MasterRuntime())
	})
	c.Master.Start()
	c.Agents[0].Start()
	all := startGroup(c, 2, files+fmt.Sprintf(`admins = ["operator"]
		team "ops" {
			principal = "operator"
			secret_file = "%s/operator"
		}
		team "web" {
			role = "eng/web"
			principal = "web"
			secret_file = "%[1]s/web"
			members = ["group:shop"]
			balancers = ["haproxy"]
		}`, dir))
	follower := all[1-newUser(t, logins["operator"], all...).leader()]
	as := func(name string) *user { return newUser(t, logins[name], follower) }
	const asRoot = `type = "batch";  task {;  command = "true";  user = "root";  }`

	says(t, as("operator").run("private", asRoot), 0)
	says(t, as("alice").run("root", asRoot), 1, "only administrators as root")
	says(t, as("alice").run("etc", `type = "batch";  `+page("true", `volume "etc" { host_path = "/etc" }`)), 1, "host_paths")
	says(t, as("alice").run("site", page("id -un", "")+quick), 0)
	says(t, as("operator").mezzo("job", "history", "site", "--team", "web"), 0, "alice")
	as("haproxy").shows("site", "nobody")
	podsStayInTheirTeam(t, as("alice"), as("operator"))

	says(t, as("alice").mezzo("job", "stop", "private"), 1, "not found")
	says(t, as("alice").mezzo("job", "secret", "list", "--team", "ops"), 1, "isn't a member")
	says(t, as("alice").mezzo("job", "status", "--team", "nope"), 1, "isn't a member")
	says(t, as("alice").mezzo("job", "scheduler", "backup", filepath.Join(dir, "backup")), 1, "only the admins")
	says(t, as("haproxy").mezzo("job", "stop", "site"), 1, "isn't a member")
	says(t, as("mallory").mezzo("job", "status"), 1, "isn't a member")
	says(t, as("mallory").run("site", `task { image = "app" }`), 1, "isn't a member")
	for _, line := range []string{
		`msg=audit principal=alice .* action=RUN_JOB object="team web: job site" decision=allowed`,
		`msg=audit principal=haproxy .* action=STOP_JOB object="job site" reason=.* decision=denied`,
		`msg=audit principal=alice .* action=BACKUP object="all teams" reason=.* decision=denied`,
	} {
		cluster.Eventually(t, "the audit log has one line like "+line, func() error {
			if n := len(regexp.MustCompile(line).FindAllString(all[0].Output()+all[1].Output(), -1)); n != 1 {
				return fmt.Errorf("it has %d", n)
			}
			return nil
		})
	}
	for _, path := range []string{"/v1/endpoints/../jobs", "/v1/endpoints/%2e%2e/jobs"} {
		if as("haproxy").client.Get(t.Context(), path, new(any)) == nil {
			t.Errorf("a balancer can get %s", path)
		}
	}
	ca := logins["alice"].CAFile
	for _, login := range []leader.Login{{CAFile: ca}, {CAFile: ca, Principal: "alice", SecretFile: logins["web"].SecretFile}} {
		says(t, newUser(t, login, follower).mezzo("job", "status"), 1, "sign in at")
	}
}

// Alice's secret is changed and Bob leaves the group, while Carol stays. The team's own secret changes, too. Nothing is restarted.
func TestEventStreamsEndWithTheirCredentials(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	credentials := func(secret, bobsGroup string) string {
		return cluster.Write(t, dir, "credentials", fmt.Sprintf(`{"credentials": [{"principal": "web", "secret": %[1]q},
			{"principal": "alice", "secret": %[1]q, "groups": ["shop"]}, {"principal": "bob", "secret": "secret", "groups": [%[2]q]},
			{"principal": "carol", "secret": "secret", "groups": ["shop"]}]}`, secret, bobsGroup))
	}
	c := newCluster(t, cluster.Site{NoAuthorizer: true, Master: fmt.Sprintf(`authentication "basic" { credentials_file = %q }`, credentials("secret", "shop"))})
	t.Cleanup(func() {
		c.Master.End(syscall.SIGTERM)
		os.RemoveAll(c.MasterRuntime())
	})
	c.Master.Start()
	s := c.NewJobs(fmt.Sprintf("team \"web\" {\nprincipal = \"web\"\nsecret_file = %q\nmembers = [\"group:shop\"]\n}", cluster.Write(t, dir, "web", "secret")))
	s.Start()
	s.AwaitLog("msg=subscribed")
	ctx, cancel := context.WithTimeout(t.Context(), 2*cluster.Timeout)
	defer cancel()
	send := func(name, method, path, body string) io.Reader {
		r, err := http.NewRequestWithContext(ctx, method, "http://"+s.Address+path, strings.NewReader(body))
		must(t, err)
		r.SetBasicAuth(name, "secret")
		answer, err := http.DefaultClient.Do(r)
		must(t, err)
		if t.Cleanup(func() { answer.Body.Close() }); answer.StatusCode/100 != 2 {
			t.Fatalf("%s: %s", name, answer.Status)
		}
		return answer.Body
	}
	carol, alice, bob := send("carol", "GET", "/v2/events", ""), send("alice", "GET", "/v2/events", ""), send("bob", "GET", "/v2/events", "")

	credentials("another", "none")
	cluster.Write(t, dir, "web", "another\n")
	if _, err := io.Copy(io.Discard, io.MultiReader(alice, bob)); err != nil {
		t.Fatalf("the streams don't end: %v", err)
	}
	send("carol", "POST", "/v2/apps", `{"id": "a", "cmd": "x"}`)
	for lines := bufio.NewScanner(carol); !strings.Contains(lines.Text(), "api_post_event"); {
		if !lines.Scan() {
			t.Fatal("a member's stream has ended")
		}
	}
	cluster.Eventually(t, "the master ends the team's stream, and it subscribes with its new secret", func() error {
		if n := strings.Count(s.Output(), "msg=subscribed"); n < 2 {
			return fmt.Errorf("it has subscribed %d times", n)
		}
		return nil
	})
}

func TestBadRequests(t *testing.T) {
	t.Parallel()
	c := newCluster(t, cluster.Site{NoAuthorizer: true})
	c.Start()
	resolver := cluster.FreeAddress(t)
	s := c.NewJobs(fmt.Sprintf("dns_listen = %q\nteam \"default\" { dns = true }\nteam \"hidden\" {}", resolver))
	s.Start()
	s.AwaitLog("subscribed")
	for body, status := range map[string]int{
		strings.Repeat(" ", 4<<20+1):                          413,
		`{"jobs":[` + strings.Repeat("{},", 500_000) + `{}]}`: 413,
		`{"jobs":[` + strings.Repeat("{},", 2000) + `{}]}`:    400,
		strings.Repeat("[", 20_000):                           400,
		`{"jobs":[null]}`:                                     400,
		`{"Author":"root"}`:                                   400,
		`{"jobs":[{"name":"../a","task":{"command":"x"}}]}`:   400,
		`{"kill":["x"]}`:                                      404,
		`{"expect":{"a":1}}`:                                  409,
	} {
		for _, path := range []string{"/v1/jobs", "/v1/plan"} {
			if r := cluster.Ask(t, "POST", s.Address, path, "application/json", []byte(body)); r.Status != status {
				t.Errorf("%s %.50s: %d %s", path, body, r.Status, r.Body)
			}
		}
	}
	for _, fromWebPage := range []func(*http.Request){
		func(r *http.Request) { r.Header.Set("Origin", "http://evil.example") },
		func(r *http.Request) { r.Host = "evil.example" },
	} {
		r, _ := http.NewRequest("POST", "http://"+s.Address+"/v1/jobs", strings.NewReader("{}"))
		fromWebPage(r)
		answer, err := http.DefaultClient.Do(r)
		must(t, err)
		if answer.Body.Close(); answer.StatusCode != http.StatusForbidden {
			t.Errorf("a web page got %s", answer.Status)
		}
	}

	u := newUser(t, leader.Login{}, s)
	says(t, u.run("shop/db", sleeper), 0)
	says(t, u.run("shop/db", sleeper, "--team", "hidden"), 0)
	for name, want := range map[string]string{
		"DB.shop.default.Mezzo.": "127.0.0.1", "ip-7f000002.mezzo.": "127.0.0.2", "db.shop.hidden.mezzo.": "NXDOMAIN",
		"_._.default.mezzo.": "ANSWER: 0", "mezzo.": "ANSWER: 0", ".": "REFUSED", `a\.mezzo.`: "REFUSED", "example.com.": "REFUSED",
	} {
		answer, _, err := (&dns.Client{Net: "tcp", Timeout: cluster.Timeout}).Exchange(new(dns.Msg).SetQuestion(name, dns.TypeA), resolver)
		if err != nil || !strings.Contains(answer.String(), want) {
			t.Errorf("%s: want %s, got %v %v", name, want, answer, err)
		}
	}
}

func TestUnsafeConfigurations(t *testing.T) {
	t.Parallel()
	says(t, cluster.Command(t, "mezzo", "job", "scheduler", "validate", filepath.Join(cluster.Suite.Root, "configs", "jobs.hcl")), 0)
	for line, want := range map[string]string{
		`listen = ":5055"`:                 "cert_file",
		`masters = ["10.0.0.1:5050"]`:      "ca_file",
		`raft_listen = "127.0.0.1:5056"`:   "raft_key_file",
		`team "b" { members = ["alice"] }`: "open to everybody",
		`lisen = "x"`:                      "jobs.hcl:3",
	} {
		says(t, cluster.Command(t, "mezzo", "job", "scheduler", "validate", cluster.Write(t, t.TempDir(), "jobs.hcl", "data_dir = \"x\"\nteam \"a\" {}\n"+line)), 1, want)
	}
}

// keepsAnswersFromWebPages checks that a page can't tell which jobs exist, whether or not the browser says where a request comes from.
func keepsAnswersFromWebPages(t *testing.T, schedulers ...*cluster.Jobs) {
	t.Helper()
	for _, s := range schedulers {
		for site, status := range map[string]int{"": 200, "none": 200, "same-site": 403, "cross-site": 403} {
			for _, path := range []string{"/v1/jobs", "/v1/backup", "/v2/apps"} {
				r, _ := http.NewRequest("GET", "http://"+s.Address+path, nil)
				r.Header.Set("Sec-Fetch-Site", site)
				answer, err := http.DefaultClient.Do(r)
				must(t, err)
				answer.Body.Close()
				policies := fmt.Sprint(answer.Header["Cross-Origin-Resource-Policy"], answer.Header["X-Frame-Options"])
				if answer.StatusCode != status || policies != "[same-origin] [DENY]" {
					t.Errorf("%s from the site %q: got %s with %s, want %d", r.URL, site, answer.Status, policies, status)
				}
			}
		}
	}
}
