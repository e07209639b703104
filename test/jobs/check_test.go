//go:build linux

package jobs

import (
	"fmt"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// The agent is at 127.0.0.2, so its address differs from 127.0.0.1, where Mesos's checks connect. Its host name doesn't resolve.
func TestChecksGoWhereClientsDo(t *testing.T) {
	t.Parallel()
	c := newCluster(t, cluster.Site{Agents: 1})
	a := c.Agents[0]
	a.Address = strings.Replace(a.Address, "127.0.0.1", "127.0.0.2", 1)
	cluster.Write(t, a.Dir, "agent.hcl", c.AgentConfig(a))
	c.Start()
	u := newUser(t, leader.Login{}, c.StartJobs())
	const server = `task {;  command = "touch ok; exec busybox httpd -f -p %s:$PORT";  port "http" {};  %s;  }`
	cases := map[string]struct{ listen, check, want string }{
		"implicit":   {"127.0.0.1", "", "Ready check failed: dial tcp 127.0.0.2:"},
		"health":     {"127.0.0.1", `health { path = "/ok" }`, "connection refused"},
		"missing":    {"127.0.0.2", `ready { path = "/missing" }`, "Ready check failed: HTTP status 404"},
		"second":     {"127.0.0.2", `health {};  health { path = "/missing" }`, "GET /missing: status 404"},
		"command":    {"127.0.0.2", `ready { command = "echo no; echo database >/dev/stderr; exit 3" }`, "exited with status 3: no database"},
		"advertised": {"127.0.0.2", `health { path = "/ok" };  ready {}`, ""},
		"loopback":   {"127.0.0.1", `health { loopback = true };  ready { loopback = true }`, ""},
	}
	for name, c := range cases {
		says(t, u.run(name, fmt.Sprintf(server, c.listen, c.check), "--detach"), 0)
	}
	for name, c := range cases {
		if c.want == "" {
			u.serving(name, 1)
			continue
		}
		u.await(name, c.want, func(s api.Status) bool { return s.Serving == 0 && strings.Contains(s.NotReady, c.want) })
		says(t, u.mezzo("job", "status", name), 0, "0 of 1 ready; ", c.want)
	}

	sick := `health {;  path = "/missing";  grace = "0s";  interval = "1s";  failures = 1;  }`
	says(t, u.run("sick", fmt.Sprintf(server, "127.0.0.2", sick)+";  update { max_failures = 2 }"), 1, "keep failing: Killed by its health check (")
	u.await("sick", "replacements are counted", func(s api.Status) bool { return s.LastFailure.Replaced > 0 })
}
