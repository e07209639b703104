//go:build linux

package jobs

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// until waits for the answer to a GET to match a pattern, and returns the pattern's groups.
func (d deployer) until(target, pattern string) (groups []string) {
	d.t.Helper()
	cluster.Eventually(d.t, target+" has "+pattern, func() error {
		body := d.ask("GET "+target, "", "200")
		if groups = regexp.MustCompile(pattern).FindStringSubmatch(string(body)); groups == nil {
			return fmt.Errorf("got %s", body)
		}
		return nil
	})
	return groups
}

// serverAt returns an unstarted HTTP server. It stands in for a task that uses its agent's network.
func serverAt(t *testing.T, address string) *httptest.Server {
	s := &httptest.Server{
		Listener: ok(net.Listen("tcp", address))(t),
		Config:   &http.Server{Handler: http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}), ReadHeaderTimeout: cluster.Timeout},
	}
	t.Cleanup(s.Close)
	return s
}

// The agents are named 127.0.0.2 and 127.0.0.3, so a task's address isn't 127.0.0.1.
func TestMarathonOnNamedAgents(t *testing.T) {
	t.Parallel()
	c := newCluster(t, cluster.Site{Agents: 2})
	for n, a := range c.Agents {
		c.Site.Resources = fmt.Sprintf("cpus:4;mem:4096;ports:[%d-%[1]d]", 12000+50*portBlocks.Add(1))
		c.Site.Agent = fmt.Sprintf(`hostname = "127.0.0.%d"`, n+2)
		cluster.Write(t, a.Dir, "agent.hcl", c.AgentConfig(a))
	}
	c.Start()
	d := deployer{t: t, address: c.StartJobs().Address}
	const app = `{"id": %q, "cmd": "exec sleep 1000", "cpus": 0.1, "constraints": [["hostname", "IS", "127.0.0.2"]], %s}`
	plain := serverAt(t, "127.0.0.2:0")
	plain.Start()
	port := plain.URL[strings.LastIndex(plain.URL, ":")+1:]

	// Marathon's own health checks go to the task's address, on any port. Mesos's checks go to the loopback address.
	d.ask("POST /v2/apps", fmt.Sprintf(app, "plain", `"ports": [], "healthChecks": [{"protocol": "http", "intervalSeconds": 1, "port": `+port+`}],
		"check": {"tcp": {"port": `+port+`}, "intervalSeconds": 1}`), "201")
	d.until("/v2/apps/plain", `"alive":true}\],"checkResult":{"tcp":{"succeeded":false}}`)

	d.ask("POST /v2/apps", fmt.Sprintf(app, "secure", `"readinessChecks": [{"protocol": "HTTPS", "portName": "default", "intervalSeconds": 1}]`), "201")
	serverAt(t, "127.0.0.2:"+d.until("/v2/apps/secure/tasks", `"ports":\[(\d+)\]`)[1]).StartTLS()
	d.until("/v2/apps/secure", `"tasksRunning":1,.*"deployments":\[\]`)

	// The task gets a terminal. The misplaced field forcePullImage only causes a warning.
	d.ask("PUT /v2/apps/unique", `{"cmd": "test -t 1 && touch ok; exec sleep 1000", "cpus": 0.1, "instances": 2, "ports": [], "tty": true,
		"resourceLimits": {"cpus": "unlimited"}, "container": {"forcePullImage": true}, "constraints": [["hostname", "UNIQUE"]],
		"healthChecks": [{"protocol": "COMMAND", "command": {"value": "test -f ok"}, "intervalSeconds": 1}]}`, `201 .*"path":"/container/forcePullImage"`)
	d.until("/v2/apps/unique", `"tasksHealthy":2,.*"deployments":\[\]`)

	// A restart waits, instead of putting two tasks on an agent. The last request checks that the Python client gets no
	// extra fields, because they would make it fail.
	d.ask("POST /v2/apps/unique/restart", "", "200")
	d.until("/v2/queue", `},"reason":"[^"]*limit of 1 per hostname`)
	d.ask("GET /v2/queue", "", `200 .*"processedOffersSummary":{"reason":"[^"]*"},"since"`, "User-Agent", "python-requests/2.32.3")
}
