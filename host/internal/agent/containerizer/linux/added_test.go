//go:build linux && !cgroups2

package linux_test

import (
	"strings"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/launcher"
	"github.com/mezzo-cluster/mezzo/internal/container/docker"
)

// A capability that cap-add names is effective only if a policy has seen it, or the task could have had it without asking.
func TestAddedCapabilities(t *testing.T) {
	t.Parallel()
	type site = launcher.Privileges
	kill, both := []string{"CAP_KILL"}, []string{"CAP_KILL", "CAP_CHOWN"}
	for name, c := range map[string]struct {
		site        launcher.Privileges
		user, added string
		trust       containerizer.Trust
		want        string // the effective and the bounding set
	}{
		"root in a namespace":        {user: "root", trust: inNamespace, added: "CAP_KILL", want: "21 21"},
		"user in a namespace":        {user: "1000", trust: inNamespace, added: "CAP_KILL", want: "0 21"},
		"site would allow the user":  {user: "1000", trust: inNamespace, added: "CAP_KILL", site: site{Bounding: both}, want: "0 21"},
		"site has fewer":             {user: "root", trust: inNamespace, added: "CAP_CHOWN", site: site{Bounding: kill}, want: "20 20"},
		"user who may be root":       {user: "1000", trust: asRoot, added: "CAP_KILL", want: "20 21"},
		"not in the bounding set":    {user: "1000", trust: asRoot, added: "CAP_SYS_ADMIN", want: "0 21"},
		"site gives root fewer":      {user: "root", trust: asRoot, added: "CAP_CHOWN", site: site{Effective: kill}, want: "20 21"},
		"policy has allowed account": {user: "nobody", added: "CAP_KILL", site: site{Bounding: both}, want: "20 21"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := withRegistry(t, func(config *launcher.Config) {
				config.Privileges.Effective, config.Privileges.Bounding = c.site.Effective, c.site.Bounding
			})
			r.addImage(t, "plain", v1.Config{})
			s := r.inImage("c", "plain", c.user, c.trust, `grep -E 'Cap(Eff|Bnd)' /proc/self/status | cut -f 2 | sed 's/^0*\(.\)/\1/'`)
			s.Linux.Bounding, s.Labels = both, map[string]string{docker.AddedLabel: c.added}
			if got := strings.Join(strings.Fields(r.result(s)), " "); got != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}
