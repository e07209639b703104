package frontdoor

import (
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team"
)

// HAProxy's exporter counts a job's responses by port, also those that the door has made itself. It answers only to monitoring.
func TestMetrics(t *testing.T) {
	t.Parallel()
	s := site{}
	s.run(t, "shop", "web", []string{"shop.test"}, answering(t, "up"))
	s.run(t, "shop", "down", []string{"down.test"})
	s.run(t, team.Monitoring, job.MonitoringJob, nil, 1)
	p := startProxy(t, New(s, nil))
	p.expect("http://shop.test/", "200 up")
	p.expect("http://down.test/", "503")
	scrapeFrom := func(address string) string {
		dialer := &net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(address)}}
		client := &http.Client{Transport: &http.Transport{DialContext: dialer.DialContext}}
		return fetch(t.Context(), client, http.MethodGet, "http://"+p.metrics+"/metrics?scope=backend")
	}
	got := scrapeFrom("127.0.0.1")
	for name, code := range map[string]string{"web": "2xx", "down": "5xx"} {
		want := fmt.Sprintf("haproxy_backend_http_responses_total{proxy=\"%s.http.0\",code=%q} 1\n", BackendPrefix("shop", name), code)
		if !strings.Contains(got, want) {
			t.Errorf("the metrics lack %s", want)
		}
	}
	if got := scrapeFrom("127.0.0.9"); strings.Contains(got, "haproxy_") {
		t.Error("another address gets the metrics")
	}
}
