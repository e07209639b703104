//go:build linux

package network

import (
	"errors"
	"net/http"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// The client's health check reaches the server over the pod's loopback address. The server's health check uses a port
// that has no host port.
const podInNetwork = `{"id": "pod", "networks": [{"mode": "container", "name": "marathon"}], "containers": [
	{"name": "server", "endpoints": [{"name": "inner", "containerPort": 8080}], "healthCheck": {"tcp": {"endpoint": "inner"}, "intervalSeconds": 1},
		"exec": {"command": {"shell": "touch index.html; exec busybox httpd -f -p $ENDPOINT_INNER"}}},
	{"name": "client", "endpoints": [{"name": "outer", "containerPort": 8081, "hostPort": 31984}],
		"healthCheck": {"exec": {"command": {"shell": "busybox wget -O - http://127.0.0.1:$EP_CONTAINER_INNER/"}}, "intervalSeconds": 1},
		"exec": {"command": {"shell": "echo $EP_HOST_OUTER >index.html; exec busybox httpd -f -p $ENDPOINT_OUTER"}}}]}`

func TestPodInNetwork(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.bridge("marathon", 238)
	c := cluster.Start(t, cluster.Site{Isolators: s.isolator})
	address := c.StartJobs().Address
	if r := cluster.Ask(t, "POST", address, "/v2/pods", "application/json", []byte(podInNetwork)); r.Status != http.StatusCreated {
		t.Fatal(r.Status, r.Body)
	}
	cluster.Eventually(t, "the pod is stable", func() error {
		body := cluster.Ask(t, "GET", address, "/v2/pods/pod::status", "", nil).Body
		if strings.Count(body, `"status":"STABLE"`) != 2 || !strings.Contains(body, `"addresses":["10.238.0.`) {
			return errors.New(body)
		}
		return nil
	})
	cluster.Eventually(t, "the host port is forwarded", func() error { return cluster.GetJSON("10.238.0.1:31984", "/", new(int)) })
	if r := cluster.Ask(t, "DELETE", address, "/v2/pods/pod?force=true", "", nil); r.Status != http.StatusAccepted {
		t.Fatal(r.Status, r.Body)
	}
	s.awaitNothingLeft(c.Agents[0])
}
