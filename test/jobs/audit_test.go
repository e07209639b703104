//go:build linux

package jobs

import (
	"encoding/json"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/mezzo-cluster/mezzo/internal/server/audit"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// auditPolicy lets everybody send GET requests, view objects and run tasks. Only the operator may call endpoints with other
// methods. All other actions are open to the operator, alice and web, but not to mallory.
const auditPolicy = `package mezzo.authz

allow if input.subject.principal == "operator"
allow if input.object.method == "GET"
allow if startswith(input.action, "view_")
allow if input.action == "run_task" # the agent asks, too, and has no authentication
allow if {
	input.subject.principal in {"alice", "web"}
	input.action != "get_endpoint_with_path"
}
`

// auditedSite has three masters and two schedulers.
type auditedSite struct {
	*cluster.Cluster

	masters    []string
	schedulers []*cluster.Jobs
	secrets    string
}

func startAuditedSite(t *testing.T) *auditedSite {
	s, policies, entries := &auditedSite{secrets: t.TempDir()}, t.TempDir(), []string{}
	for _, name := range []string{"operator", "web", "alice", "mallory"} {
		cluster.Write(t, s.secrets, name, name+"-hush")
		entries = append(entries, fmt.Sprintf(`{"principal": %q, "secret": "%[1]s-hush"}`, name))
	}
	credentials := cluster.Write(t, s.secrets, "credentials", `{"credentials": [`+strings.Join(entries, ",")+`]}`)
	cluster.Write(t, policies, "main.rego", auditPolicy)
	must(t, os.Chmod(policies, 0o755))
	must(t, os.Chmod(filepath.Dir(policies), 0o755))
	s.Cluster, s.masters = cluster.StartThreeMasters(t, cluster.Site{
		NoIsolator: true, Policies: policies,
		Master: fmt.Sprintf("allow_anonymous = [\"reads\"]\nauthentication \"basic\" { credentials_file = %q }", credentials),
	})
	first := s.Address
	s.Address = s.masters[(slices.Index(s.masters, first)+1)%3] // so that the schedulers know a master that outlasts the failover
	s.schedulers = startGroup(s.Cluster, 2, fmt.Sprintf(`admins = ["operator"]
		team "web" {
			principal = "web"
			secret_file = "%s/web"
			members = ["alice"]
			user = "root"
		}`, s.secrets))
	s.Address = first
	if s.user("operator", s.schedulers...).leader() == 1 {
		slices.Reverse(s.schedulers)
	}
	return s
}

func (s *auditedSite) user(name string, at ...*cluster.Jobs) *user {
	return newUser(s.T, leader.Login{Principal: name, SecretFile: filepath.Join(s.secrets, name)}, at...)
}

func (s *auditedSite) as(name string, args ...string) cluster.Result {
	return s.MezzoAs(cluster.Login{Principal: name, Secret: name + "-hush"}, args...)
}

func (s *auditedSite) audit(name string, args ...string) cluster.Result {
	return s.as(name, append([]string{"audit", "--scheduler", s.schedulers[0].Address}, args...)...)
}

// one returns the audit record that the flags select. It fails the test unless there's exactly one, and it came from the given daemon.
func (s *auditedSite) one(daemon string, flags ...string) audit.Record {
	s.T.Helper()
	var found struct{ Records []audit.Record }
	must(s.T, json.Unmarshal([]byte(says(s.T, s.audit("operator", append(flags, "-o", "json")...), 0)), &found))
	if len(found.Records) != 1 || found.Records[0].Kind != daemon {
		s.T.Fatalf("%q finds %+v, not one record of the %s", flags, found.Records, daemon)
	}
	return found.Records[0]
}

// postFrom sends alice's request from another address of this machine.
func postFrom(t *testing.T, from, url, body string) {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, url, strings.NewReader(body))
	must(t, err)
	r.SetBasicAuth("alice", "alice-hush")
	r.Header.Set("Content-Type", "application/json")
	dialer := &net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(from)}}
	answer, err := (&http.Transport{DialContext: dialer.DialContext, DisableKeepAlives: true}).RoundTrip(r)
	must(t, err)
	if must(t, answer.Body.Close()); answer.StatusCode != http.StatusOK {
		t.Fatalf("POST %s: %s", url, answer.Status)
	}
}

func TestAuditTrail(t *testing.T) {
	t.Parallel()
	s := startAuditedSite(t)
	follower, firstLeader := s.schedulers[1], s.Address
	says(t, s.user("alice", follower).run("site", `type = "service";  task {;  command = "sleep 600";  }`), 0)
	task := s.user("alice", follower).serving("site", 1).Instances[0].ID
	postFrom(t, "127.0.0.9", "http://"+follower.Address+"/v1/jobs", `{"secrets": {"db": "dmFsdWUtaHVzaA=="}}`) // base64 of "value-hush"
	says(t, s.as("alice", "exec", "-e", "TOKEN=variable-hush", task, "--", "echo", "two words"), 0, "two words")
	says(t, s.as("mallory", "exec", task, "--", "id"), 125, "not authorized")
	says(t, s.as("mallory", "logs", task), 1, "not authorized")
	says(t, s.as("mallory", "kill", task), 1, "not authorized")
	says(t, s.user("mallory", follower).mezzo("job", "stop", "site"), 1)

	s.SignalMaster(firstLeader, syscall.SIGSTOP)
	s.AwaitLeader(s.masters, firstLeader)
	s.SignalMaster(firstLeader, syscall.SIGCONT)
	says(t, s.as("alice", "exec", task, "--", "true", "later"), 0)
	follower.Kill()
	says(t, s.audit("operator"), 1, "didn't answer", "true later")
	follower.Start()
	s.user("operator", s.schedulers...).leader()

	if r := s.one(audit.Scheduler, "--object", "secret db"); r.Principal != "alice" || !strings.HasPrefix(r.Address, "127.0.0.9:") {
		t.Errorf("the secret's record is %+v", r)
	}
	s.one(audit.Scheduler, "--by", "alice", "--action", "run_job")
	if r := s.one(audit.Master, "--by", "mallory", "--action", "KILL", "--denied"); r.Name != firstLeader {
		t.Errorf("the record of the kill is %+v", r)
	}
	const exec = "LAUNCH_NESTED_CONTAINER_SESSION"
	if r := s.one(audit.Agent, "--action", exec, "--denied"); r.Principal != "mallory" || r.Command != "id" {
		t.Errorf("the record of the refused exec is %+v", r)
	}
	s.one(audit.Agent, "--by", "mallory", "--object", "stdout", "--denied")
	table := says(t, s.audit("operator", "--by", "alice", "--action", exec, "--since", "1h"), 0, task, "has records since")
	if strings.Count(table, exec) != 2 || !strings.Contains(table, `echo "two words"`) || strings.Index(table, "two words") > strings.Index(table, "later") {
		t.Errorf("the records of both leaders are\n%s", table)
	}
	says(t, s.audit("operator", "--by", "mallory"), 0, " scheduler ", "denied")
	says(t, s.audit("operator", "--until", "1h"), 0, "No records match")
	says(t, s.audit("operator", "--limit", "1"), 0, "Earlier records match")
	says(t, s.audit("operator", "--since", "soon"), 2, "isn't a time")
	if out := says(t, s.audit("alice"), 1, "not authorized"); out != "" {
		t.Errorf("alice sees\n%s", out)
	}
	s.checkNoSecrets()
}

func (s *auditedSite) checkNoSecrets() {
	files := 0
	for _, dir := range []string{s.Dir, s.schedulers[0].DataDir, s.schedulers[1].DataDir} {
		must(s.T, filepath.WalkDir(dir, func(path string, _ fs.DirEntry, _ error) error {
			if filepath.Base(filepath.Dir(path)) != audit.Folder {
				return nil
			}
			files++
			text, err := os.ReadFile(path)
			if strings.Contains(string(text), "hush") || strings.Contains(string(text), "dmFsdWU") {
				s.T.Errorf("%s has a secret:\n%s", path, text)
			}
			return err
		}))
	}
	if files < 4 {
		s.T.Errorf("there are only %d files with records", files)
	}
}
