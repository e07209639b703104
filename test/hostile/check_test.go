//go:build linux

package hostile

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// Once the checks of a tenant wait for too many long headers, its others are skipped. Those of other tenants go on.
func TestUnfinishedChecks(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		conn, _, _ := http.NewResponseController(w).Hijack()
		defer conn.Close()
		_, _ = fmt.Fprint(conn, "HTTP/1.1 200 OK\r\nLong: ", strings.Repeat("x", 60<<10), map[string]string{"/whole": "\r\n\r\n"}[r.URL.Path])
		_, _ = io.Copy(io.Discard, conn)
	}))
	t.Cleanup(server.Close)
	port := uint32(netip.MustParseAddrPort(server.Listener.Addr().String()).Port())
	checked := func(id, path string) *mesos.TaskInfo {
		return cluster.Shell(id, "exec sleep 1000",
			cluster.Check(&mesos.CheckInfo{Type: mesos.CheckInfo_HTTP.Enum(), Http: &mesos.CheckInfo_Http{Port: &port, Path: &path}}),
			cluster.Health(&mesos.HealthCheck{Type: mesos.HealthCheck_HTTP.Enum(), Http: &mesos.HealthCheck_HTTPCheckInfo{Port: &port, Path: &path}}))
	}
	c := start(t, cluster.Site{})
	f := cluster.Subscribe(t, c, as(mallory))
	var tasks []*mesos.TaskInfo
	for i := range 9 {
		tasks = append(tasks, checked(fmt.Sprint(i), "/"))
	}
	f.Launch(tasks...)
	cluster.Eventually(t, "a check is skipped", func() error {
		if !strings.Contains(c.Agents[0].Output(), "other HTTP checks of the same principal") {
			return errors.New("the log doesn't say so")
		}
		return nil
	})
	f.StepAside()
	other := cluster.Subscribe(t, c, as(shop))
	other.Launch(checked("honest", "/whole"))
	other.AwaitHealth("honest", true)
}
