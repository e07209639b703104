//go:build linux

package jobs

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/mezzo-cluster/mezzo/sdk/leader"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// Metrics show team and job names only to callers who may see them. Each scheduler serves its own metrics.
func TestWhoGetsWhichMetrics(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	var entries []string
	for _, name := range []string{"operator", "prometheus", "shop", "bank", "alice", "haproxy", "mallory"} {
		entries = append(entries, fmt.Sprintf(`{"principal": %q, "secret": "secret"}`, name))
	}
	credentials, secret := cluster.Write(t, dir, "credentials", `{"credentials": [`+strings.Join(entries, ",")+`]}`), cluster.Write(t, dir, "secret", "secret")
	c := newCluster(t, cluster.Site{NoAuthorizer: true, Master: fmt.Sprintf(`authentication "basic" { credentials_file = %q }`, credentials)})
	t.Cleanup(func() {
		c.Master.End(syscall.SIGTERM)
		os.RemoveAll(c.MasterRuntime())
	})
	c.Master.Start()
	all := startGroup(c, 2, fmt.Sprintf(`admins = ["operator"]
		monitors = ["prometheus"]
		team "shop" {
			principal = "shop"
			secret_file = %[1]q
			members = ["alice"]
			balancers = ["haproxy"]
		}
		team "bank" {
			principal = "bank"
			secret_file = %[1]q
		}`, secret))
	as := func(name string) *user { return newUser(t, leader.Login{Principal: name, SecretFile: secret}, all...) }
	n := as("operator").leader()
	says(t, as("alice").run("cart", sleeper, "--detach"), 0)
	says(t, as("bank").run("vault", sleeper, "--detach"), 0)
	says(t, as("prometheus").mezzo("job", "status", "--team", "shop"), 1, "isn't a member")
	scrape := func(s *cluster.Jobs, name string) cluster.Reply {
		return cluster.Ask(t, http.MethodGet, s.Address, "/metrics", "", nil, cluster.Login{Principal: name, Secret: "secret"}.Header()...)
	}

	const everything = `job_name="cart" job_name="vault" go_goroutines mezzo_http_requests_total mezzo_admission_seats`
	for _, tt := range []struct {
		on         *cluster.Jobs
		who        string
		status     int
		has, lacks string
	}{
		{all[n], "operator", http.StatusOK, everything, ""},
		{all[n], "prometheus", http.StatusOK, everything, ""},
		{all[n], "alice", http.StatusOK, `job_name="cart" mezzo_jobs_leader`, "bank vault go_goroutines mezzo_admission_"},
		{all[n], "haproxy", http.StatusForbidden, "", "shop cart bank vault"},
		{all[n], "mallory", http.StatusForbidden, "", "shop cart bank vault"},
		{all[n], "", http.StatusUnauthorized, "", "shop cart bank vault"},
		{all[1-n], "prometheus", http.StatusOK, "mezzo_jobs_leader go_goroutines", "cart vault"},
	} {
		r := scrape(tt.on, tt.who)
		if r.Status != tt.status {
			t.Errorf("%q gets status %d, want %d", tt.who, r.Status, tt.status)
		}
		for text := range strings.FieldsSeq(tt.has) {
			if !strings.Contains(r.Body, text) {
				t.Errorf("%q doesn't get %s", tt.who, text)
			}
		}
		for text := range strings.FieldsSeq(tt.lacks) {
			if strings.Contains(r.Body, text) {
				t.Errorf("%q gets %s", tt.who, text)
			}
		}
	}

	followerSays := func(line string) {
		cluster.Eventually(t, line, func() error {
			if r := scrape(all[1-n], "prometheus"); !strings.Contains(r.Body, "\nmezzo_jobs_"+line+"\n") {
				return errors.New(r.Body)
			}
			return nil
		})
	}
	for _, line := range []string{"leader 0", "has_leader 1", "raft_voters 2"} {
		followerSays(line)
	}
	all[n].Kill()
	followerSays("has_leader 0")
}
