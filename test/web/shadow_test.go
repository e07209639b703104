//go:build linux

package web

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/test/cluster"
)

func TestShadowPolicies(t *testing.T) {
	t.Parallel()
	policies, shadow := t.TempDir(), t.TempDir()
	cluster.Write(t, policies, "p.rego", policy)
	cluster.Write(t, shadow, "p.rego", policy+`
deny contains "tasks must not be in the gold tier" if { input.action == "run_task"; input.object.labels.tier == "gold" }
allow if input.action == "set_log_level"`)
	c := cluster.New(t, cluster.Site{Policies: policies, Operator: operator, Master: fmt.Sprintf(`authentication "basic" { credentials_file = %q }`,
		cluster.Write(t, t.TempDir(), "credentials", `{"credentials": [{"principal": "operator", "secret": "one"}, {"principal": "shop", "secret": "twö"}]}`))})
	cluster.Write(t, c.Dir, "master.hcl", strings.Replace(c.MasterConfig(), "    policies =", fmt.Sprintf("shadow_policies = %q\npolicies =", shadow), 1))
	c.Start()
	f := cluster.Subscribe(t, c, named("payroll", "finance"), func(f *cluster.Framework) { f.Login, f.Info.Principal = operator, &operator.Principal })
	f.Run(task("plain", idle, 0.1)) // the active policies treat the next two tasks like this one, but the shadow policies must still see them
	f.Run(task("secret-1", idle, 0.1, label("tier", "gold")))
	f.Run(task("secret-2", idle, 0.1, label("tier", "gold")))
	cluster.Ask(t, http.MethodPost, c.Address, "/logging/toggle?level=1&duration=1secs", "", nil, shop.Header()...)

	b := startBrowser(t)
	admin, tenant := b.open(t, "http://"+c.Address+"/#/plugins/policies"), b.open(t, "http://"+c.Address+"/#/plugins/policies")
	admin.signIn(operator)
	admin.shows("Would be denied", "run_task by operator", "2 times", "Task secret-2", "must not be in the gold tier", "Would be allowed", "set_log_level by shop")
	cluster.Write(t, shadow, "broken.rego", "not rego")
	admin.shows("The shadow policies have a problem", "Task secret-2")
	f.Run(task("still-allowed", idle, 0.1))
	admin.hides("Problem:")
	admin.check()
	admin.photograph("shadow")

	tenant.signIn(shop)
	tenant.shows("Policies in force", "Your recent denials")
	if text := tenant.text(); strings.Contains(text, "Shadow") || strings.Contains(text, "secret") {
		t.Errorf("a tenant sees: %s", text)
	}
}
