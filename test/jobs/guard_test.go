//go:build linux

package jobs

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/sdk/leader"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// Unauthenticated clients that never send their request bodies must not block sign-ins. Each such request has a very long
// HTTP method, which the master quotes in its error. That makes the response too large for the scheduler's buffer, so
// the scheduler waits for the request body before it sends the response.
func TestIdleStrangersDoNotBlockSignIn(t *testing.T) {
	t.Parallel()
	attack(t, map[string]func(victim){"without bodies": func(v victim) {
		for range 100 {
			v.hold(v.Address, strings.Repeat("A", 5000)+" /auth/session HTTP/1.1\r\nHost: localhost\r\nContent-Length: 10\r\n\r\n")
		}
		for range 20 { // repeat, because the first sign-ins may be handled before the idle requests
			if status := v.send("GET", "/auth/session", ""); status != http.StatusOK {
				v.Fatalf("signing in got status %d", status)
			}
		}
	}})
}

func TestAgentsAddressIsNoCodeInTemplates(t *testing.T) {
	t.Parallel()
	c := newCluster(t, cluster.Site{Agent: `advertise = "x\ntouch injected\n#:5061"`})
	c.Start()
	u := newUser(t, leader.Login{}, c.StartJobs())
	says(t, u.run("web", `task {;  command = "sleep 1000";  };  `+quick), 0)
	const peers = `file "peers" {;  template = true;  content = "%%{ for e in endpoints(\"web\") }PEER=$${e.address}%%{ endfor }";  }`
	if got := u.output(c, "client", `command = "cat peers";  `+peers); got != "PEER=agent0" {
		t.Errorf("the file has %q", got)
	}
}

func TestBinaryFileArrivesWhole(t *testing.T) {
	t.Parallel()
	c := newCluster(t, cluster.Site{})
	c.Start()
	var data []byte
	for n := range 10_000 {
		data = append(data, byte(n))
	}
	u, dir := newUser(t, leader.Login{}, c.StartJobs()), t.TempDir()
	cluster.Write(t, dir, "data", string(data))
	says(t, u.mezzo("job", "run", cluster.Write(t, dir, "job.hcl", `job "sum" {
		type = "batch"
		task {
			command = "sha256sum data"
			files   = { data = file("data") }
		}
	}`)), 0)
	says(t, c.Mezzo("logs", u.serving("sum", 0).Ended[0].ID), 0, fmt.Sprintf("%x", sha256.Sum256(data)))
}
