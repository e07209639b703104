//go:build linux

package jobs

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// vaultSite has three masters, an agent with secret-vault, a job scheduler and Vault. alice is in the team web, and bob in ml.
type vaultSite struct {
	*sharedSite

	vault   *cluster.Vault
	masters []string
	jobs    *cluster.Jobs
}

func startVaultSite(t *testing.T) *vaultSite {
	s := &vaultSite{vault: cluster.StartVault(t), sharedSite: &sharedSite{}}
	s.Cluster, s.masters = cluster.StartThreeMasters(t, cluster.Site{
		Master: s.writeLogins(t), SharedPolicies: true, NoIsolator: true, Operator: cluster.Login{Principal: "operator", Secret: "operator-secret"},
		Agent: `launch_timeout = "12s"`,
		Isolators: func(c *cluster.Cluster) string {
			return c.Plugin("secret", "vault", fmt.Sprintf("config { address = %q }", s.vault.URL))
		},
	})
	must(t, os.Chmod(filepath.Dir(s.Dir), 0o755)) // tasks run as the user nobody, and must be able to open their token by its absolute path
	s.connect(s.masters...)
	says(t, s.apply(`
		admins = ["operator"]
		team "web" { members = ["alice"] }
		team "ml"  { members = ["bob"] }`, "--yes"), 0)
	s.jobs = s.join("")
	return s
}

// administer runs commands as an administrator of Vault.
func (s *vaultSite) administer(script string) string {
	s.T.Helper()
	return s.Script(s.T, s.T.TempDir(), script, s.vault.ClientEnv...)
}

// read runs a batch job that fails unless a secret's "password" field has the given length. Comparing only the length
// keeps the value out of the job file.
func (s *vaultSite) read(who, job, secret string, length int) cluster.Result {
	text := fmt.Sprintf(`job %q {
		type = "batch"
		task {
			command = "test $${#PASSWORD} = %d"
			secret %q {
				plugin = true
				key    = "password"
				env    = "PASSWORD"
			}
		}
	}`, job, length, secret)
	return s.as(who, "job", "run", cluster.Write(s.T, s.T.TempDir(), "job.hcl", text))
}

// eachTeamReadsOnlyItsOwn checks that each team can read its own secret, but not the other team's. round is a prefix for the job names.
func (s *vaultSite) eachTeamReadsOnlyItsOwn(round string) {
	s.T.Helper()
	says(s.T, s.read("alice", round+"-own", "web/db", len(webPassword)), 0)
	says(s.T, s.read("bob", round+"-own", "ml/db", len(mlPassword)), 0)
	says(s.T, s.read("alice", round+"-other", "ml/db", len(mlPassword)), 1, "Vault has no secret at secret/data/ml/db")
	says(s.T, s.read("bob", round+"-other", "web/db", len(webPassword)), 1, "Vault has no secret at secret/data/web/db")
}

const (
	webPassword = "correct-horse" // as in the guide
	mlPassword  = "battery-staple-42"
)

func TestVault(t *testing.T) {
	s := startVaultSite(t)
	s.followIdentityGuide()
	s.administer("vault kv put -mount=secret ml/db password=" + mlPassword)
	s.eachTeamReadsOnlyItsOwn("first")
	says(t, s.read("bob", "climbs", "ml/../web/db", len(webPassword)), 1, "must be a path below secret/")

	// Rotate twice. Vault has already cached the next key, so only the second rotation makes it fetch the keys again.
	says(t, s.as("operator", "identity", "rotate"), 0)
	says(t, s.as("operator", "identity", "rotate"), 0)
	s.eachTeamReadsOnlyItsOwn("rotated")

	// The issuer URL points to the first leader. Once that master is frozen, Vault has to fetch new keys from another master.
	former := s.Address
	s.SignalMaster(former, syscall.SIGSTOP)
	defer s.SignalMaster(former, syscall.SIGCONT)
	s.AwaitLeader(s.masters, former)
	says(t, s.as("operator", "identity", "rotate"), 0)
	says(t, s.as("operator", "identity", "rotate"), 0)
	s.eachTeamReadsOnlyItsOwn("failover")

	if left := s.administer("vault list -format=json auth/token/accessors | jq length"); left != "1\n" {
		t.Errorf("Vault has %s tokens, want only the administrator's", strings.TrimSpace(left))
	}
	s.outagesAreNamed()
	s.nothingHasLeaked()
}

func (s *vaultSite) followIdentityGuide() {
	t := s.T
	env := append([]string{
		"MASTERS=http://" + strings.Join(s.masters, " http://"), "CA_FILE=" + os.DevNull,
		"MEZZO_PRINCIPAL=operator", "MEZZO_SECRET_FILE=" + cluster.Write(t, t.TempDir(), "secret", "operator-secret"),
	}, s.vault.ClientEnv...)
	s.FollowTutorial(t, "identity.md", []string{"Set up Vault", "Use a secret from Vault"}, env...)
	s.awaitLog("alice", "shop", "the password has 13 characters")

	page, err := os.ReadFile(filepath.Join(cluster.Suite.Root, "docs", "identity.md"))
	must(t, err)
	blocks := strings.Split(string(page), "```")
	says(t, s.as("alice", "job", "run", cluster.Write(t, t.TempDir(), "whoami.hcl", strings.TrimPrefix(blocks[1], "hcl\n"))), 0)
	s.awaitLog("alice", "whoami", strings.TrimPrefix(blocks[3], "json\n"))
}

func (s *vaultSite) outagesAreNamed() {
	s.administer("vault operator seal")
	says(s.T, s.read("alice", "sealed", "web/db", len(webPassword)), 1, "Vault at "+s.vault.URL+" is sealed")

	// A launch that starts while Vault is sealed waits, and succeeds once Vault is unsealed.
	waiting := make(chan cluster.Result, 1)
	go func() { waiting <- s.read("alice", "unsealed", "web/db", len(webPassword)) }()
	cluster.Eventually(s.T, "the launch waits", func() error {
		if r := s.as("alice", "ps"); !strings.Contains(r.Stdout, "unsealed") {
			return fmt.Errorf("%s", r)
		}
		return nil
	})
	s.administer("vault operator unseal " + s.vault.UnsealKey)
	says(s.T, <-waiting, 0)

	s.vault.Signal(syscall.SIGSTOP)
	defer s.vault.Signal(syscall.SIGCONT)
	says(s.T, s.read("alice", "slow", "web/db", len(webPassword)), 1, "Vault at "+s.vault.URL+" didn't answer")
}

func (s *vaultSite) nothingHasLeaked() {
	said := s.Master.Output() + s.jobs.Output() + says(s.T, s.as("operator", "ps", "--all", "-o", "json"), 0)
	for _, private := range []string{webPassword, mlPassword, "eyJhbGci", "hvs."} { // the last two begin JWTs and Vault's tokens
		if _, after, found := strings.Cut(said, private); found {
			s.T.Errorf("a log or a task's status has %s%.40s", private, after)
		}
	}
}
