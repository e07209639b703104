//go:build linux

package e2e

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// Packages and `make install` add the shipped policies only to a folder that has no policies yet. Adding them to a site's
// own policies could allow requests that the site means to deny.
func TestInstallKeepsTheSitesPolicies(t *testing.T) {
	t.Parallel()
	const (
		data = `mkdir policies; echo '{"admins": ["ours"]}' >policies/data.json; `
		own  = data + `printf 'package mezzo.authz\nallow if input.action == "view_role"' >policies/`
	)
	for name, c := range map[string]struct{ before, want string }{
		"no folder":      {":", "changed\nallowed"},
		"only data":      {data, "changed\nallowed"},
		"the same rules": {"fill; rm policies/*_test.rego", "allowed"},
		"single file":    {own + "authz.rego", "keeping\ndenied"},
		"subfolder":      {own + "mine.rego; mkdir policies/a; mv policies/mine.rego policies/a", "keeping\ndenied"},
		"linked file":    {own + "mine.rego; mv policies/mine.rego .; ln -s ../mine.rego policies/", "keeping\ndenied"},
		"linked folder":  {own + "mine.rego; mv policies site; ln -s site policies", "keeping\ndenied"},
		"edited file":    {`fill; sed -i 's/, "view_flags"//' policies/viewers.rego`, "keeping\ndenied"},
		"deleted file":   {"fill; rm policies/viewers.rego", "keeping\ndenied"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cmd := exec.CommandContext(t.Context(), "sh", "-ec", `
				fill() { "$ROOT"/deploy/package/install-policies "$ROOT"/configs/policies policies; }
				`+c.before+`
				[ ! -e policies ] || cp -rL policies before
				fill 2>log
				[ ! -s log ] || grep -o keeping log
				[ ! -e before ] || cmp before/data.json policies/data.json
				diff -r before policies/ >/dev/null 2>&1 || echo changed
				"$BIN"/mezzo policy explain policies/ --principal web --action view_flags 2>log || cat log`)
			cmd.Dir, cmd.Env = t.TempDir(), append(cluster.Environment(), "ROOT="+cluster.Suite.Root, "BIN="+cluster.Suite.Bin)
			if out, err := cmd.CombinedOutput(); err != nil || !strings.HasPrefix(string(out), c.want) {
				t.Errorf("want %q first, got %v:\n%s", c.want, err, out)
			}
		})
	}
}
