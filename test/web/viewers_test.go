//go:build linux

package web

import (
	"fmt"
	"net/http"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"
	"github.com/oauth2-proxy/mockoidc"

	"github.com/mezzo-cluster/mezzo/test/cluster"
)

const (
	signingKey = "0123456789abcdef0123456789abcdef"
	policy     = `package mezzo.authz
allow if input.subject.principal == "operator"
allow if input.action == "view_task"
allow if { input.action == "view_framework"; input.object.name == input.subject.principal }
allow if { input.action in {"view_role", "register_framework"}; input.object.name == input.subject.principal }
allow if { input.action == "get_endpoint_with_path"; input.object.method == "GET" }
deny contains "ask an operator" if { input.action in {"kill_task", "teardown_framework"}; input.subject.principal != "operator" }
`
)

var (
	operator = cluster.Login{Principal: "operator", Secret: "one"}
	shop     = cluster.Login{Principal: "shop", Secret: "twö"}
)

// tenants is a cluster in which the principal shop may see its own framework, but nothing with "secret" in its name.
type tenants struct {
	*cluster.Cluster
	provider    *mockoidc.MockOIDC
	own, hidden *cluster.Framework
}

func newTenants(t *testing.T) *tenants {
	provider, err := mockoidc.Run()
	must(t, err)
	t.Cleanup(func() { _ = provider.Shutdown() })
	dir, policies := t.TempDir(), t.TempDir()
	cluster.Write(t, policies, "p.rego", policy)
	s := &tenants{provider: provider, Cluster: cluster.Start(t, cluster.Site{Policies: policies, Operator: operator, Master: fmt.Sprintf(`
authentication "basic" { credentials_file = %q }
authentication "jwt" { key_file = %q }
authentication "oidc" {
  issuer             = %q
  client_id          = %q
  client_secret_file = %q
  scopes             = ["openid"]
  prefix             = "sso:"
}`, cluster.Write(t, dir, "credentials", `{"credentials": [{"principal": "operator", "secret": "one"}, {"principal": "shop", "secret": "twö"}]}`),
		cluster.Write(t, dir, "key", signingKey), provider.Issuer(), provider.ClientID, cluster.Write(t, dir, "secret", provider.ClientSecret))})}
	asOperator := func(f *cluster.Framework) { f.Login, f.Info.Principal = operator, &operator.Principal }
	s.own = cluster.Subscribe(t, s.Cluster, named("shop", "shop"), asOperator)
	s.own.Run(task("cart", idle, 0.5), task("checkout", idle, 0.5))
	s.own.StepAside()
	s.hidden = cluster.Subscribe(t, s.Cluster, named("secret-framework", "secret-role"), asOperator)
	s.hidden.Run(task("secret-1", idle, 0.2), task("secret-2", idle, 0.2))
	return s
}

func TestViewers(t *testing.T) {
	t.Parallel()
	s, b := newTenants(t), startBrowser(t)
	admin, p := b.open(t, "http://"+s.Address+"/#/tasks"), b.open(t, "http://"+s.Address+"/#/tasks")
	admin.signIn(operator)
	admin.shows("secret-1", "4 tasks")
	p.signIn(cluster.Login{Principal: "shop", Secret: "wrong"})
	p.shows("Signing in failed")
	p.check()
	p.photograph("signin")
	p.signIn(shop)
	p.shows("cart", "2 tasks")
	p.run("forbidden buttons", s.forbidden)
	p.run("quota", s.quota)
	p.run("hidden objects", s.secrets)
	admin.visit("/why/denied", "KILL by shop", "RELOAD_PLUGIN by stranger")
	p.run("a shell without a keyboard", s.shell)
	p.run("shrinking permissions", s.shrinking)
	admin.visit("/tasks", "cart", "checkout")
	p.run("other ways to sign in", s.otherWays)
	p.run("reasons for a failed sign-in", s.reasons)
	admin.run("authorizer down", s.authorizerDown)
}

func token(name string, life time.Duration) string {
	text, _ := jwt.NewWithClaims(jwt.SigningMethodHS256, jwt.MapClaims{"sub": name, "exp": time.Now().Add(life).Unix()}).SignedString([]byte(signingKey))
	return text
}

func (s *tenants) forbidden(p *page) {
	for button, path := range map[string]string{
		"Kill": taskPath(s.own, "cart"), "Tear down": "/frameworks/" + s.own.ID.GetValue(), "Reload": "/plugins",
		"Open a shell": taskPath(s.own, "cart") + "/terminal", "Mark as gone": "/agents/" + s.own.Latest("cart").GetAgentId().GetValue(),
	} {
		p.visit(path)
		p.until("(e => e.disabled && /Not allowed: (ask an operator|no rule)/.test(e.parentNode.innerText))(%s)", control(button))
	}
	p.visit(taskPath(s.own, "cart")+"/logs", "you may not read it", "ask an operator")
	p.photograph("forbidden")
	p.visit(taskPath(s.own, "cart"), "Timeline", "Not allowed")
	p.until("!%s.includes(%q)", pageText, idle)
	cluster.Ask(p.t, http.MethodPost, s.Address, "/plugins/reload?name=secret", "", nil, "Authorization", "Bearer "+token("stranger", time.Hour))
	cluster.Ask(p.t, http.MethodPost, s.Address, "/kill?task=secret-1&framework="+s.hidden.ID.GetValue(), "", nil, shop.Header()...)
	cluster.Ask(p.t, http.MethodPost, s.Address, "/kill?task=cart&framework="+s.own.ID.GetValue(), "", nil, shop.Header()...)
	p.visit("/why/denied", "KILL by shop", "Task cart", "ask an operator")
	p.check()
	p.photograph("denied")
}

func (s *tenants) secrets(p *page) {
	before := time.Now()
	time.Sleep(time.Second) // long enough for the history
	s.hidden.Kill("secret-2", 0)
	s.hidden.End("secret-2", "STARTING RUNNING KILLED")
	s.hidden.Run(task("secret-3", idle, 0.2))
	for _, at := range [][2]string{
		{"/", "1 of 4 Offered"}, {"/topology", "shop 2 tasks"}, {"/tasks", "2 tasks"}, {"/frameworks", "1 framework"}, {"/roles", "1 role"},
		{"/offers", "No offers"}, {"/why/denied", "KILL by shop"}, {fmt.Sprint("/topology?at=", before.UnixMilli()), "shop 2 tasks"},
		{"/agents/" + s.own.Latest("cart").GetAgentId().GetValue() + "/details", "2 active tasks"},
		{taskPath(s.hidden, "secret-1"), "No such task"}, {"/frameworks/" + s.hidden.ID.GetValue(), "No such framework"},
	} {
		if p.visit(at[0], at[1]); strings.Contains(strings.ToLower(p.text()), "secret") {
			p.t.Errorf("%s shows: %s", at[0], p.text())
		}
	}
}

// extend adds a rule to the first policy.
func (s *tenants) extend(t *testing.T, rule string) {
	must(t, os.Rename(cluster.Write(t, t.TempDir(), "p.rego", policy+rule), s.Site.Policies+"/p.rego"))
}

func (s *tenants) shell(p *page) {
	p.visit(taskPath(s.own, "cart")+"/terminal", "allows launch_nested_container_session")
	s.extend(p.t, `allow if { input.action != "attach_container_input"; input.object.owner in {"operator", "shop"}; input.object.user == "nobody" }`)
	p.click("Open a shell")
	p.shows("attach_container_input")
}

func (s *tenants) shrinking(p *page) {
	hide := func(condition string) {
		s.extend(p.t, `deny contains "no" if { input.subject.principal == "shop"; `+condition+" }")
	}
	p.visit("/tasks", "2 tasks")
	hide(`input.object.id == "cart"`)
	p.shows("1 task", "checkout")
	hide(`upper(input.object.id) == "CHECKOUT"`) // must be decided for each task
	p.hides("checkout")
	p.click("cart")
	p.shows("Timeline")
	s.own.Info.Name = new("renamed")
	s.own.Disconnect()
	s.own.MustSubscribe()
	p.shows("No such task")
}

func (s *tenants) otherWays(p *page) {
	p.visit("/agents", "1 agent")
	p.click("Sign out")
	p.fill("[name=token]", token("robot", -time.Minute))
	p.press("Enter")
	p.shows("expired")
	p.fill("[name=token]", token("robot", time.Hour))
	p.press("Enter")
	p.shows("robot", "1 agent")
	p.eval("fetch('/auth/session', { method: 'DELETE' })", nil) // as if on another tab
	s.provider.QueueUser(&mockoidc.MockUser{Subject: "web"})
	p.until("(document.querySelector('.signin a').click(), true)")
	p.shows("sso:web", "1 agent")
}

// Anybody can send a link to the sign-in page, so the page must not show text from its address.
func (s *tenants) reasons(signedIn *page) {
	p := signedIn.b.open(signedIn.t, "http://"+s.Address+"/?signin_error=call+555-0100")
	p.shows("Continue with")
	if text := p.text(); strings.Contains(text, "failed") {
		p.t.Errorf("the page shows: %s", text)
	}
	p.do("Page.navigate", fields{"url": "http://" + s.Address + "/auth/oidc/callback?state=x&error=call+555-0100"})
	p.shows("Signing in failed: this sign-in took too long")
}

func (s *tenants) authorizerDown(p *page) {
	var plugins []struct{ PID int }
	must(p.t, s.Get("/plugins", &plugins))
	broken := cluster.Write(p.t, s.Site.Policies, "broken.rego", "so that it can't start again")
	p.visit("/plugins/policies", "Newer policies were rejected")
	p.visit("/", "Problem: master", "checkout")
	must(p.t, syscall.Kill(plugins[1].PID, syscall.SIGKILL))
	p.shows("the cluster's health is unknown", `authorizer "opa": the plugin is down`)
	must(p.t, os.Remove(broken))
	p.shows("checkout")
	p.hides("Problem:")
}
