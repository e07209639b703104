//go:build linux

package e2e

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// group is a cluster whose agents share one configuration file and one token file. Nothing is started yet.
type group struct {
	*cluster.Cluster
	config, tokenFile string
}

func newGroup(t *testing.T, agents int) group {
	t.Helper()
	key := filepath.Join(t.TempDir(), "join.key")
	if err := os.WriteFile(key, fmt.Appendf(nil, "%x\n", key), 0o600); err != nil {
		t.Fatal(err)
	}
	c := cluster.New(t, cluster.Site{
		TLS: true, NoAuthorizer: true, NoIsolator: true, Agents: agents,
		Master: fmt.Sprintf("agent_listen = %q\njoin_key_file = %q\n", cluster.FreeAddress(t), key),
	})
	g := group{Cluster: c, tokenFile: filepath.Join(c.Dir, "token")}
	g.config = cluster.Write(t, c.Dir, "group.hcl", fmt.Sprintf(`agent {
  listen          = env("LISTEN", "127.0.0.1:0")
  work_dir        = env("WORK_DIR", %q)
  masters         = [%q]
  join_token_file = %q
}`, filepath.Join(c.Dir, "unused"), c.Address, g.tokenFile))
	for _, a := range c.Agents {
		a.Args, a.Env = []string{"agent", g.config}, []string{"LISTEN=" + a.Address, "WORK_DIR=" + a.WorkDir()}
	}
	t.Cleanup(func() {
		for _, a := range c.Agents {
			if a.Running() {
				a.End(syscall.SIGUSR1)
			}
			c.CheckNothingLeft(a)
		}
		if c.Master.Running() {
			c.Master.End(syscall.SIGTERM)
		}
	})
	return g
}

func (g group) token(ttl string) (token struct{ Token, ID string }) {
	g.T.Helper()
	r := cluster.Command(g.T, "mezzo", "tls", "token", "-o", "json", "--ttl", ttl, g.Master.Args[1])
	if err := json.Unmarshal([]byte(r.Stdout), &token); err != nil {
		g.T.Fatalf("%v: %s", err, r)
	}
	return token
}

// expire replaces the group's token with one that has expired.
func (g group) expire() {
	g.T.Helper()
	cluster.Write(g.T, g.Dir, "token", g.token("1s").Token)
	awaitText(g.T, func() string { return cluster.Command(g.T, "mezzo", "config", "validate", g.config).Stderr }, `join token \w+ expired`)
}

// restartMaster starts the master with a changed configuration.
func (g group) restartMaster(oldnew ...string) {
	g.T.Helper()
	if g.Master.Running() {
		g.Master.End(syscall.SIGTERM)
	}
	g.Master.Args[1] = replaced(g.T, g.Master.Args[1], oldnew...)
	g.Master.Start()
	cluster.Eventually(g.T, "the master leads", func() error { return g.Get("/slaves", nil) })
}

func TestAgentsJoinWithAToken(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 3)
	token := cluster.Command(t, "mezzo", "tls", "token", g.Master.Args[1]).Stdout
	cluster.Write(t, g.Dir, "token", strings.Replace(token, "\n", "\r\n", 1))
	mustSay(t, cluster.Command(t, "mezzo", "config", "validate", g.config), 0)
	for _, a := range g.Agents {
		a.Start()
	}
	awaitText(t, g.Agents[0].Output, "joining failed; trying again.*connection refused")
	// This master asks for the certificates of clients, and trusts the cluster's own CA for them.
	ca := filepath.Join(g.Dir, "tls", "ca.pem")
	plain := g.Master.Args[1]
	g.Master.Args[1] = replaced(t, plain, "agent_listen", fmt.Sprintf("authentication \"certificate\" {\nca_file = %q\n}\nagent_listen", ca))
	g.Master.Start()
	names := map[string]bool{}
	for _, a := range g.Agents {
		awaitText(t, a.Output, "registered with master")
		name := regexp.MustCompile(`agent-[0-9a-f]{32}`).FindString(a.Output())
		awaitText(t, g.Master.Output, "audit.*action=JOIN_AGENT object="+name)
		names[name] = true
	}
	if len(names) != len(g.Agents) {
		t.Errorf("the agents are called %v", names)
	}
	passesOnlyAsAgent(t, g, g.Agents[0], ca)

	g.expire()
	g.Master.End(syscall.SIGTERM)
	for _, a := range g.Agents {
		a.End(syscall.SIGTERM)
		a.Start()
		awaitText(t, a.Output, "(?s)agent started.*agent started") // the agent starts even though no master is running
	}
	g.Master.Args[1] = plain
	g.Master.Start()
	g.Wait()
	if r := g.Mezzo("run", "--", "echo joined"); r.Status != 0 || r.Stdout != "joined\n" {
		t.Errorf("run: %s", r)
	}
	awaitText(t, g.Master.Output, "audit.*action=RENEW_AGENT_CERTIFICATE")

	name := regexp.MustCompile(`agent-[0-9a-f]{32}`).FindString(g.Agents[0].Output())
	g.restartMaster("agent_listen", fmt.Sprintf("revoked_agents = [%q]\nagent_listen", name))
	awaitText(t, g.Master.Output, "TLS handshake failed.*"+name+".*revoked_agents")
	mustSay(t, g.Mezzo("wait", "--timeout", cluster.Timeout.String(), "--agents", "2"), 0)
	if g.Registered(g.Agents[0]) != 0 {
		t.Error("the revoked agent has registered")
	}
}

// passesOnlyAsAgent checks that an agent's certificate can't be used to sign in as a client, and isn't trusted as a server certificate.
func passesOnlyAsAgent(t *testing.T, g group, a *cluster.Agent, ca string) {
	t.Helper()
	file := filepath.Join(a.WorkDir(), "joined.pem")
	if info, err := os.Stat(file); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("the key's file: %v, %v", info, err)
	}
	mustSay(t, g.Mezzo("whoami", "--cert-file", file), 1)
	mustSay(t, g.Mezzo("whoami", "--cert-file", filepath.Join(g.Dir, "tls", "here", "cert.pem"), "--key-file", filepath.Join(g.Dir, "tls", "here", "key.pem")), 0)
	conn, err := tls.Dial("tcp", a.Address, &tls.Config{InsecureSkipVerify: true})
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	shown, roots := conn.ConnectionState().PeerCertificates[0], x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(textOf(ca)()))
	if _, err := shown.Verify(x509.VerifyOptions{Roots: roots}); err == nil || shown.VerifyHostname("127.0.0.1") == nil {
		t.Errorf("clients trust the agent's certificate for %v %v", shown.DNSNames, shown.IPAddresses)
	}
}

func TestJoinRefusals(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 1)
	good, revoked := g.token("1h"), g.token("1h")
	g.restartMaster("agent_listen", fmt.Sprintf("revoked_join_tokens = [%q]\nagent_listen", revoked.ID))
	refused := func(token, want string) {
		t.Helper()
		cluster.Write(t, g.Dir, "token", token)
		mustSay(t, cluster.Command(t, "mezzo", "agent", g.config), 1, want)
		if left, _ := filepath.Glob(filepath.Join(g.Dir, "unused", "joined*")); left != nil {
			t.Errorf("%s: the agent has left %v", want, left)
		}
	}
	cluster.Write(t, g.Dir, "token", good.Token)
	if found, ok := doctorErrors(t, g.config)["masters"]; ok || cluster.Exists(filepath.Join(g.Dir, "unused", "joined.pem")) {
		t.Errorf("the doctor has joined, or found %v", found)
	}
	refused(revoked.Token, "has been revoked")
	if found := doctorErrors(t, g.config)["masters"]; !strings.Contains(found.Detail, "has been revoked") {
		t.Errorf("the doctor found %v", found)
	}
	awaitText(t, g.Master.Output, "audit.*"+revoked.ID+".*decision=denied")
	refused(good.Token[:len(good.Token)-1], "incomplete or damaged")
	mustSay(t, cluster.Command(t, "mezzo", "config", "validate", g.config), 1, "incomplete or damaged")
	refused(newGroup(t, 1).token("1h").Token, "for another cluster")
	g.expire()
	refused(textOf(g.tokenFile)(), "expired")

	a := g.Agents[0]
	a.Args[1] = replaced(t, g.config, fmt.Sprintf("join_token_file = %q", g.tokenFile), fmt.Sprintf("join_token = %q", good.Token),
		"masters         = [", fmt.Sprintf("masters = [%q, ", cluster.FreeAddress(t))) // the first master is down
	a.Start()
	g.Wait()
	var slaves cluster.Slaves
	var flags struct{ Flags map[string]string }
	if err := g.Get("/slaves", &slaves); err != nil {
		t.Fatal(err)
	}
	if err := g.Get("/agents/"+slaves.Slaves[0].ID+"/flags", &flags); err != nil || flags.Flags["join_token"] != "(hidden)" {
		t.Errorf("/flags has the token %q: %v", flags.Flags["join_token"], err)
	}
	a.End(syscall.SIGUSR1)

	g.restartMaster("join_key_file", "# join_key_file")
	refused(good.Token, "doesn't accept join tokens")
	mustSay(t, cluster.Command(t, "mezzo", "tls", "token", g.Master.Args[1]), 1, "join_key_file")
}
