//go:build linux

package network

import (
	"fmt"
	"io"
	"net"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/test/cluster"
	"github.com/mezzo-cluster/mezzo/test/lan"
)

// With --args, the container is of type DOCKER, whose networks are described differently.
func TestRunForwardsPort(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.bridge("blue", 247)
	lan.SaveImage(t, s.dir)
	c := cluster.Start(t, cluster.Site{Agent: fmt.Sprintf("images { registry = %q }", s.dir), Isolators: s.isolator})
	for port, how := range map[string]string{"31841": "--args=false", "31842": "--args"} {
		ended := make(chan cluster.Result, 1)
		go func() {
			ended <- c.Mezzo("run", "--timeout", "1m", "--image", "box", "--network", "blue", "--port", port+":80", how, "--",
				"/bin/sh", "-c", "busybox nc -l -p 80 -e busybox echo $PORT")
		}()
		cluster.Eventually(t, "the task answers at the agent's port", func() error {
			conn, err := (&net.Dialer{}).DialContext(t.Context(), "tcp", "10.247.0.1:"+port)
			if err != nil {
				return err
			}
			defer conn.Close()
			if got, err := io.ReadAll(conn); string(got) != port+"\n" {
				return fmt.Errorf("got %q and the error %w", got, err)
			}
			return nil
		})
		if r := <-ended; r.Status != 0 || !strings.Contains(r.Stderr, "port 80/tcp is at ") || !strings.Contains(r.Stderr, ":"+port) {
			t.Error(r)
		}
	}
}
