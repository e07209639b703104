//go:build linux

package logins

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/coreos/go-oidc/v3/oidc"

	"github.com/mezzo-cluster/mezzo/host/hosttest"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/sdk/document"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

const (
	discoveryPath = "/.well-known/openid-configuration"
	keySetPath    = "/.well-known/jwks.json"
)

// web is the shipped policies' example of a team. It may get tokens for the audience vault.
var web = cluster.Login{Principal: "web", Secret: "the web team's long secret"}

// issuing is a cluster that issues tokens. The principal web runs a framework, and is also the job scheduler's login for the shop team.
type issuing struct {
	*cluster.Cluster

	framework *cluster.Framework
	agent     *posingAgent
	// tokens holds every token that the agent has received.
	tokens []string
}

func startIssuing(t *testing.T) *issuing {
	t.Helper()
	file := cluster.Write(t, t.TempDir(), "credentials", fmt.Sprintf(`{"credentials": [{"principal": %q, "secret": %q}, {"principal": %q, "secret": %q}]}`,
		operator.Principal, operator.Secret, web.Principal, web.Secret))
	c := cluster.Start(t, cluster.Site{Operator: operator, NoIsolator: true, Master: fmt.Sprintf(`
		authentication "basic" { credentials_file = %q }
		identity_teams = { shop = "web", bank = "another" }`, file)})
	f := cluster.Subscribe(t, c, cluster.NotAcknowledging, func(f *cluster.Framework) {
		f.Login, f.Info.Role, f.Info.User, f.Info.Principal = web, new("eng/web"), new("nobody"), &web.Principal
	})
	return &issuing{Cluster: c, framework: f, agent: startPosingAgent(t, c)}
}

func (c *issuing) request(task, audience string) hosttest.TokenRequest {
	return hosttest.TokenRequest{Framework: c.framework.ID.GetValue(), Task: task, Audience: audience}
}

func (c *issuing) executorRequest(id string) hosttest.TokenRequest {
	return hosttest.TokenRequest{Framework: c.framework.ID.GetValue(), Executor: id, Audience: "vault"}
}

func (c *issuing) token(r hosttest.TokenRequest) string {
	c.T.Helper()
	token, err := c.agent.ask(r)
	if err != nil {
		c.T.Fatal(err)
	}
	c.tokens = append(c.tokens, token)
	return token
}

func (c *issuing) mustRefuse(r hosttest.TokenRequest, reason string) {
	c.T.Helper()
	if _, err := c.agent.ask(r); err == nil || !strings.Contains(err.Error(), reason) {
		c.T.Errorf("%+v: got %v, want a refusal with %q", r, err, reason)
	}
}

// verifier returns a new token verifier, which hasn't fetched any keys yet.
func (c *issuing) verifier() *oidc.IDTokenVerifier {
	c.T.Helper()
	provider, err := oidc.NewProvider(c.T.Context(), "http://"+c.Address)
	if err != nil {
		c.T.Fatal(err)
	}
	return provider.Verifier(&oidc.Config{ClientID: "vault"})
}

// mustVerify verifies a token and checks its claims. want holds pairs of name and value. An empty value means that the claim is absent.
func mustVerify(t *testing.T, v *oidc.IDTokenVerifier, token string, want ...string) {
	t.Helper()
	verified, err := v.Verify(t.Context(), token)
	if err != nil {
		t.Fatal(err)
	}
	var claims map[string]any
	if err := verified.Claims(&claims); err != nil {
		t.Fatal(err)
	}
	for pair := range slices.Chunk(want, 2) {
		if got, _ := claims[pair[0]].(string); got != pair[1] {
			t.Errorf("the claim %s is %q, want %q", pair[0], got, pair[1])
		}
	}
}

func labeled(team, job string) cluster.Change {
	return func(task *mesos.TaskInfo) {
		task.Labels = &mesos.Labels{Labels: []*mesos.Label{{Key: new("mezzo.team"), Value: &team}, {Key: new("mezzo.job"), Value: &job}}}
	}
}

// identityKeys runs `mezzo identity`, and returns the issuer and the last key in each state.
func identityKeys(t *testing.T, c *cluster.Cluster, args ...string) (issuer string, byState map[string]string) {
	t.Helper()
	var listing struct {
		Issuer string
		Keys   []struct{ ID, State string }
	}
	if r := c.Mezzo(slices.Concat([]string{"identity"}, args, []string{"-o", "json"})...); json.Unmarshal([]byte(r.Stdout), &listing) != nil {
		t.Fatal(r)
	}
	byState = map[string]string{}
	for _, k := range listing.Keys {
		byState[k.State] = k.ID
	}
	return listing.Issuer, byState
}

func TestTokensVerifyAcrossRotation(t *testing.T) {
	t.Parallel()
	c := startIssuing(t)
	c.agent.launch(c.framework, cluster.Shell("plain:1", "true"), cluster.Shell("shop_db.k3j2", "true", labeled("shop", "shop/db")))
	if r := cluster.Ask(t, http.MethodGet, c.Address, discoveryPath, "", nil); r.Status != http.StatusNotFound || !strings.Contains(r.Body, "mezzo identity rotate") {
		t.Errorf("discovery without keys: %d %s", r.Status, r.Body)
	}
	expect(t, c.Mezzo("identity", "keys"), 0, "No keys yet")

	first, id := c.token(c.request("plain:1", "vault")), c.framework.ID.GetValue()
	service := c.verifier()
	mustVerify(t, service, first, "sub", "principal:web:framework:"+id+":task:plain%3A1", "principal", "web", "role", "eng/web",
		"framework", id, "task", "plain:1", "agent", c.agent.ID(), "team", "", "job", "")
	_, before := identityKeys(t, c.Cluster, "keys")
	expect(t, c.MezzoAs(web, "identity", "rotate"), 1, "not authorized")
	if _, after := identityKeys(t, c.Cluster, "rotate"); after["retired"] != before["current"] || after["current"] != before["next"] {
		t.Errorf("a rotation made %v of %v", after, before)
	}
	second := c.token(c.request("shop_db.k3j2", "vault"))
	mustVerify(t, service, second, "sub", "team:shop:job:shop/db", "principal", "web", "team", "shop", "job", "shop/db")
	mustVerify(t, c.verifier(), first)

	expect(t, c.Mezzo("identity", "drop", "typo"), 1, `no key "typo"`)
	expect(t, c.Mezzo("identity", "drop", before["current"]), 0, before["next"])
	if _, err := c.verifier().Verify(t.Context(), first); err == nil {
		t.Error("the token of a dropped key is valid")
	}
	mustVerify(t, c.verifier(), second)
	c.checkNothingLeaks()
}

// checkNothingLeaks checks that no token or private key appears in the log, a backup, the CLI's output or the HTTP endpoints.
func (c *issuing) checkNothingLeaks() {
	t, backup := c.T, filepath.Join(c.Dir, "backup")
	expect(t, c.Mezzo("registry", "backup", backup), 0, "mezzo/identity")
	saved, _ := os.ReadFile(backup)
	places := map[string]string{"the log": c.Master.Output(), "the backup": string(saved), "the list": c.Mezzo("identity", "keys", "-o", "json").Stdout}
	for _, path := range []string{"/state", "/flags", "/documents", "/documents/mezzo/identity", keySetPath} {
		places[path] = cluster.Ask(t, http.MethodGet, c.Address, path, "", nil, operator.Header()...).Body
	}
	secrets := slices.Concat(c.tokens, c.privateKeys())
	for place, text := range places {
		if text == "" || slices.ContainsFunc(secrets, func(secret string) bool { return strings.Contains(text, secret) }) {
			t.Errorf("%s is empty, or has a token or a key: %s", place, text)
		}
	}
}

// privateKeys returns the private keys in the master's identity document. It also returns the whole document in base64,
// which is how it would appear in a backup.
func (c *issuing) privateKeys() (secrets []string) {
	copied, err := replica.Open(filepath.Join(c.Dir, "master", "documents"))
	if err != nil {
		c.T.Fatal(err)
	}
	data := copied.Get(document.Key{Owner: document.Host, Name: "identity"}).Data
	for _, match := range regexp.MustCompile(`"d":"([^"]+)"`).FindAllSubmatch(data, -1) {
		secrets = append(secrets, string(match[1]))
	}
	if len(secrets) == 0 {
		c.T.Fatal("the master's copy has no private keys")
	}
	return append(secrets, base64.StdEncoding.EncodeToString(data))
}

func TestRefusedTokens(t *testing.T) {
	t.Parallel()
	c := startIssuing(t)
	f := c.framework
	c.agent.launch(f, cluster.Shell("mine", "true"), cluster.Shell("ends", "true"), cluster.Shell("inner", "true", cluster.In(cluster.CustomExecutor("outer", "true"))),
		cluster.Shell("pay.1", "true", labeled("bank", "pay")), cluster.Shell("cart.1", "true", labeled("web", "cart")),
		cluster.Shell("db.test.1", "true", labeled("shop", "db")))
	if err := f.Accept(f.Offer(func(o *mesos.Offer) bool { return o.GetHostname() != "posing" }), cluster.Sleeper("elsewhere")); err != nil {
		t.Fatal(err)
	}
	f.Await("elsewhere", mesos.TaskState_TASK_STARTING)
	c.token(c.request("ends", "vault"))
	c.agent.finish(f, "ends")
	f.Await("ends", mesos.TaskState_TASK_FINISHED) // the master keeps the task, because the framework doesn't acknowledge the update

	c.mustRefuse(c.request("elsewhere", "vault"), "no master has launched it on this agent")
	c.mustRefuse(c.request("ends", "vault"), "it has ended")
	c.mustRefuse(c.request("mine", "bank"), "may not get tokens for the audience bank")
	c.mustRefuse(c.request("pay.1", "vault"), "identity_teams")
	c.mustRefuse(c.request("cart.1", "vault"), "identity_teams")
	c.mustRefuse(c.request("db.test.1", "vault"), "don't match the task's ID")
	if records := regexp.MustCompile(`audit.*ISSUE_IDENTITY.*`).FindAllString(c.Master.Output(), -1); len(records) != 6 {
		t.Errorf("want an audit record for each refusal and no others, got %q", records)
	}

	// After a restart, the master learns about tasks only from the agent. It trusts only the tasks that come with proof that
	// a master launched them.
	service := c.verifier()
	c.agent.invent("invented")
	c.Master.Kill()
	c.Master.Start()
	mine := c.token(c.request("mine", "vault"))
	mustVerify(t, service, mine, "principal", "web", "role", "eng/web", "task", "mine")
	mustVerify(t, service, c.token(c.executorRequest("outer")), "executor", "outer", "task", "", "role", "eng/web")
	c.mustRefuse(c.request("invented", "vault"), "no master has launched it")
	c.mustRefuse(c.executorRequest("invented"), "no master has launched it")
}

// Services can get the keys from any running master, and keys rotate automatically.
func TestEveryMasterPublishesKeys(t *testing.T) {
	t.Parallel()
	c, all := cluster.StartThreeMasters(t, cluster.Site{NoIsolator: true, Master: `identity_key_lifetime = "5s"`})
	leader := c.Address
	expect(t, c.Mezzo("user", "add", "alice"), 0, "") // once a cluster has documents, it creates keys by itself
	var first map[string]string
	cluster.Eventually(t, "there are keys", func() error {
		if _, first = identityKeys(t, c, "keys"); len(first) == 0 {
			return errors.New("none yet")
		}
		return nil
	})
	c.SignalMaster(leader, syscall.SIGKILL)
	c.AwaitLeader(all, leader)
	cluster.Eventually(t, "the next leader rotates", func() error {
		if issuer, keys := identityKeys(t, c, "keys"); issuer != "http://"+leader || keys["current"] == first["current"] {
			return fmt.Errorf("issuer %s has %v", issuer, keys)
		}
		return nil
	})
	c.SignalMaster(c.Address, syscall.SIGSTOP)
	defer c.SignalMaster(c.Address, syscall.SIGCONT)
	last := all[slices.IndexFunc(all, func(address string) bool { return address != leader && address != c.Address })]
	var discovered map[string]any
	if err := cluster.GetJSON(last, discoveryPath, &discovered); err != nil || discovered["issuer"] != "http://"+leader || discovered["jwks_uri"] != "http://"+last+keySetPath {
		t.Errorf("the last master's discovery: %v, %v", discovered, err)
	}
	if keys := cluster.Ask(t, http.MethodGet, last, keySetPath, "", nil).Body; !strings.Contains(keys, first["current"]) || !strings.Contains(keys, first["next"]) {
		t.Errorf("the last master has the keys %s, want %v", keys, first)
	}
}
