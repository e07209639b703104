//go:build linux

package jobs

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/balancer"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// The proxy misses the moment when the job has no instances, and another team gets the port.
func TestProxyForgetsRemovedJob(t *testing.T) {
	t.Parallel()
	c := newCluster(t, cluster.Site{NoAuthorizer: true})
	c.Start()
	s := c.NewJobs("team \"shop\" {}\nteam \"other\" {}")
	s.Start()
	s.AwaitLog("subscribed")
	u := newUser(t, leader.Login{}, s)
	says(t, u.run("site", page("echo shop", "")+quick), 0)
	port := u.serving("site", 1).Instances[0].Ports[0].Number

	var cutOff atomic.Bool
	forward := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: s.Address})
	forward.ModifyResponse = func(answer *http.Response) error {
		if cutOff.Load() {
			answer.StatusCode = http.StatusServiceUnavailable
		}
		return nil
	}
	relay := httptest.NewServer(forward)
	t.Cleanup(relay.Close)
	login, err := (&leader.Login{Masters: []string{relay.URL}}).Client()
	must(t, err)
	client, err := api.NewClient(login, []string{relay.URL}, "shop")
	must(t, err)
	proxy, err := balancer.New(t.Context(), client, "site", "")
	must(t, err)
	answers := func(status int, text string) {
		t.Helper()
		cluster.Eventually(t, "the proxy's answer", func() error {
			w := httptest.NewRecorder()
			if proxy.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/", nil)); w.Code != status || strings.TrimSpace(w.Body.String()) != text {
				return fmt.Errorf("got %d %q, want %d %q", w.Code, w.Body, status, text)
			}
			return nil
		})
	}
	answers(http.StatusOK, "shop")

	cutOff.Store(true)
	says(t, u.mezzo("job", "stop", "site", "--purge"), 0)
	taker := strings.Replace(page("echo other", ""), `port "http" {}`, fmt.Sprintf(`port "http" { static = %d }`, port), 1)
	says(t, u.run("site", taker+quick, "--team", "other"), 0)
	answers(http.StatusOK, "other") // without a scheduler, the proxy can't know better
	cutOff.Store(false)
	answers(http.StatusBadGateway, "")

	says(t, u.run("site", page("echo again", "")+quick), 0)
	answers(http.StatusOK, "again")
}
