//go:build linux

package network

import (
	"fmt"
	"testing"

	"github.com/mezzo-cluster/mezzo/test/cluster"
	"github.com/mezzo-cluster/mezzo/test/lan"
)

// The server's health check needs its file and its inner port. The client needs the forwarded one.
const jobsInNetworks = `
job "server" {
  task {
    image    = "box"
    args     = ["/bin/busybox", "httpd", "-f", "-h", "/www"]
    networks = ["jobs"]
    files    = { "/www/index.html" = "hello" }
    port "http" {
      static = 31983
      to     = 80
    }
    health { path = "/" }
  }
  update {
    healthy_for = "0s"
    drain       = "0s"
  }
}
job "client" {
  type  = "batch"
  after = ["server"]
  task {
    image             = "box"
    networks          = ["jobs"]
    docker_parameters = ["env=WANT=hello", "user=root"]
    command           = "printf 'GET / HTTP/1.0\\r\\n\\r\\n' | busybox nc 10.239.0.1 31983 | busybox grep $WANT"
  }
}`

func TestJobsWithImagesAndNetworks(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.bridge("jobs", 239)
	lan.SaveImage(t, s.dir)
	c := cluster.Start(t, cluster.Site{Isolators: s.isolator, Agent: fmt.Sprintf("  images {\n    registry = %q\n  }", s.dir)})
	scheduler := c.StartJobs()
	for _, args := range [][2]string{{"run", cluster.Write(t, s.dir, "jobs.hcl", jobsInNetworks)}, {"stop", "server"}} {
		if r := c.Mezzo("job", args[0], args[1], "--scheduler", scheduler.Address); r.Status != 0 {
			t.Fatal(r)
		}
	}
	s.awaitNothingLeft(c.Agents[0])
}
