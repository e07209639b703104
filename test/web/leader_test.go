//go:build linux

package web

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/test/cluster"
)

const (
	// raftMaster takes an address, a key's file and a file with credentials.
	raftMaster = `raft_listen = %q
raft_key_file = %q
election_timeout = "3s"
authentication "basic" { credentials_file = %q }`
	onlyOperator = `{"credentials": [{"principal": "operator", "secret": "one"}]}`
)

func TestAnotherClusterKeyEndsSessions(t *testing.T) {
	t.Parallel()
	key, credentials := cluster.RaftKey(t, t.TempDir()), cluster.Write(t, t.TempDir(), "credentials", onlyOperator)
	settings := fmt.Sprintf(raftMaster, cluster.FreeAddress(t), key, credentials)
	c := cluster.New(t, cluster.Site{NoAuthorizer: true, Operator: operator, Master: settings})
	t.Cleanup(c.Stop)
	start := func() {
		c.Master.Start()
		cluster.Eventually(t, "the master answers", func() error { return c.Get("/version", nil) })
	}
	start()
	signIn := cluster.Ask(t, http.MethodPost, c.Address, "/auth/session", "", nil, operator.Header()...)
	cookie, _, _ := strings.Cut(signIn.Header.Get("Set-Cookie"), ";")
	survivesRestart := func() bool {
		c.Master.Kill()
		start()
		return strings.Contains(cluster.Ask(t, http.MethodGet, c.Address, "/auth/session", "", nil, "Cookie", cookie).Body, `"signed_in":true`)
	}
	if !survivesRestart() {
		t.Fatal("the session hasn't survived a restart")
	}
	must(t, os.WriteFile(key, []byte(strings.Repeat("7c", 32)), 0o600))
	if survivesRestart() {
		t.Error("the session has outlived the cluster's key")
	}
}

func TestLeaderChange(t *testing.T) {
	t.Parallel()
	key, masters := cluster.RaftKey(t, t.TempDir()), map[string]*cluster.Cluster{}
	credentials := cluster.Write(t, t.TempDir(), "credentials", onlyOperator)
	var first, last *cluster.Cluster
	for range 3 {
		raft := cluster.FreeAddress(t)
		settings := fmt.Sprintf(raftMaster, raft, key, credentials)
		last = cluster.New(t, cluster.Site{NoAuthorizer: true, Operator: operator, Master: settings})
		if masters[last.Address] = last; first == nil {
			first = last
			must(t, outcome(first.Mezzo("master", "init", first.Dir+"/master.hcl")))
		}
		last.Master.Start()
		t.Cleanup(last.Stop)
		if last != first {
			cluster.Eventually(t, "a master joins", func() error { return outcome(first.Mezzo("master", "join", raft)) })
		}
	}
	p := startBrowser(t).open(t, "http://"+last.Address+"/#/overview?kept=1")
	const atLeader = pageText + ".includes(`Leader ${location.host},`) && location.hash === '#/overview?kept=1'"
	p.signInUntil(atLeader)
	var old string
	p.eval("location.host", &old)
	stranger := p.b.open(t, "http://"+old+"/#/agents")
	stranger.shows("Sign in to Mezzo")
	masters[old].Master.Kill()
	p.until("location.host !== %q", old)
	p.signInUntil(atLeader)
	masters[old].Master.Start() // so that it cleans up
	cluster.Eventually(t, "the old leader is back", func() error { return masters[old].Get("/version", nil) })
	stranger.until("location.host !== %q", old) // nobody has to sign in at a follower first
	stranger.signInUntil(pageText + ".includes('No agents are registered')")
}

// signInUntil signs in as often as the page asks, because a busy machine can cause more elections than the test does.
func (p *page) signInUntil(condition string) {
	p.t.Helper()
	p.until(`%s || (form => {
		if (!form || form.secret.value) return;
		[form.principal.value, form.secret.value] = [%q, %q];
		form.requestSubmit();
	})(document.querySelector('.signin form'))`, condition, operator.Principal, operator.Secret)
}

func outcome(r cluster.Result) error {
	if r.Status != 0 {
		return errors.New(r.String())
	}
	return nil
}
