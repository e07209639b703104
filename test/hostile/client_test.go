//go:build linux

package hostile

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// A folder with very many files doesn't cost the agent much memory, however many clients list it.
func TestBrowseManyFiles(t *testing.T) {
	c := start(t, cluster.Site{})
	b := newBystander(t, c)
	f := cluster.Subscribe(t, c, as(mallory))
	// The kernel counts the files' inodes as the task's memory.
	f.Launch(cluster.Shell("litter", "seq 30000 | xargs touch", cluster.Resources(cluster.Scalar("cpus", 0.1), cluster.Scalar("mem", 256))))
	f.End("litter", "STARTING RUNNING FINISHED")
	path := "/files/browse?path=" + url.QueryEscape(f.SandboxPath("litter", ""))
	b.endures(func() { readFromAgent(t, c, path, 16) })
}

// readFromAgent sends the same request of mallory several times at once.
func readFromAgent(t *testing.T, c *cluster.Cluster, path string, times int) {
	t.Helper()
	var all sync.WaitGroup
	for range times {
		all.Go(func() { readAll(t, "http://"+c.Agents[0].Address+path, "gzip") })
	}
	all.Wait()
}

// readAll sends a request as mallory and returns the length of the response. It doesn't decompress the response, because that would stall
// the bystander, which runs in the same process.
func readAll(t *testing.T, address, encoding string) (bytes int64) {
	t.Helper()
	req, err := http.NewRequest(http.MethodGet, address, nil)
	if err != nil {
		t.Error(err)
		return 0
	}
	req.SetBasicAuth(mallory.Principal, mallory.Secret)
	req.Header.Set("Accept-Encoding", encoding)
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Error(err)
		return 0
	}
	defer resp.Body.Close()
	if bytes, _ = io.Copy(io.Discard, resp.Body); resp.StatusCode == http.StatusNotFound {
		t.Errorf("%s doesn't exist", address)
	}
	return bytes
}

// Clients that open many connections without completing a request don't keep others out, even if the master can open
// only a few files.
func TestIdleConnections(t *testing.T) {
	const files = 500
	c := configure(t, cluster.Site{})
	c.Master.OpenFiles = files
	c.Start()
	if log := c.Master.Output(); !strings.Contains(log, "low limit on open files") {
		t.Errorf("the master doesn't warn about its limit: %s", log)
	}
	b := newBystander(t, c)
	const post = "POST " + cluster.SchedulerPath + " HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\n"
	says := map[string]string{
		"nothing":                          "",
		"the beginning of a long request":  post + "Content-Length: 16000000\r\n\r\n{",
		"the beginning of a short request": post + "Content-Length: 100\r\n\r\n{",
	}
	for _, l := range listenersOfProcess(t, c.Master.PID()) {
		network, address, _ := strings.Cut(l, ":")
		for name, text := range says {
			t.Run(name+" to "+l, func(t *testing.T) {
				b.t = t
				b.endures(func() {
					for range files + 100 {
						conn, err := net.DialTimeout(network, address, time.Second)
						if err != nil {
							break // the master accepts no more
						}
						defer conn.Close()
						_, _ = io.WriteString(conn, text) // the master may have closed it
					}
					time.Sleep(3 * time.Second)
				})
			})
		}
	}
}

// Clients without credentials take little memory and time from others, whatever they send.
func TestStrangers(t *testing.T) {
	const post = "POST " + cluster.SchedulerPath + " HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1000\r\n"
	var fields strings.Builder
	for i := 'a'; i <= 'z'; i++ {
		for j := range int32(150) {
			fmt.Fprintf(&fields, "%c%d:\n", i, j)
		}
	}
	c := start(t, cluster.Site{})
	b := newBystander(t, c)
	for name, text := range map[string]string{
		"a header with thousands of fields":      post + fields.String() + "\r\n",
		"the beginning of such a header":         post + fields.String(),
		"thousands of requests, without a break": strings.Repeat("GET /help HTTP/1.1\r\nHost: localhost\r\n\r\n", 10_000),
		"a long field that never ends":           post + "x: " + strings.Repeat("x", 15_000),
	} {
		t.Run(name, func(t *testing.T) {
			b.t = t
			b.endures(func() {
				for range 2000 {
					conn, err := net.DialTimeout("tcp", c.Address, time.Second)
					if err != nil {
						break // the master accepts no more
					}
					defer conn.Close()
					_ = conn.SetWriteDeadline(time.Now().Add(10 * time.Millisecond))
					_, _ = io.WriteString(conn, text) // the master may have closed it
				}
				time.Sleep(time.Second)
			})
		})
	}
}

// Listings that nobody reads don't fill the agent's memory.
func TestUnreadListings(t *testing.T) {
	c := start(t, cluster.Site{})
	b := newBystander(t, c)
	f := cluster.Subscribe(t, c, as(mallory))
	f.Launch(cluster.Shell("litter", "seq -f %0250g 13000 | xargs touch", cluster.Resources(cluster.Scalar("cpus", 0.1), cluster.Scalar("mem", 256))))
	f.End("litter", "STARTING RUNNING FINISHED")
	b.endures(func() {
		ctx, stop := context.WithTimeout(t.Context(), 5*time.Second)
		defer stop()
		req, _ := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+c.Agents[0].Address+"/files/browse?path="+f.SandboxPath("litter", ""), nil)
		req.SetBasicAuth(mallory.Principal, mallory.Secret)
		req.Header.Set("Accept-Encoding", "identity")
		var all sync.WaitGroup
		for range 200 {
			all.Go(func() {
				if resp, err := http.DefaultClient.Do(req.Clone(ctx)); err == nil {
					<-ctx.Done()
					_ = resp.Body.Close()
				}
			})
		}
		all.Wait()
	})
}

// Clients that never finish their TLS handshakes take little memory.
func TestUnfinishedHandshakes(t *testing.T) {
	t.Run("agents", func(t *testing.T) { unfinishedHandshakes(t, false) })
	t.Run("API", func(t *testing.T) { unfinishedHandshakes(t, true) })
}

func unfinishedHandshakes(t *testing.T, api bool) {
	dir, address := t.TempDir(), cluster.FreeAddress(t)
	if r := cluster.Command(t, "mezzo", "tls", "init", "--dir", dir, "--host", "here,127.0.0.1"); r.Status != 0 {
		t.Fatal(r)
	}
	c := cluster.New(t, cluster.Site{NoAuthorizer: true, Master: fmt.Sprintf(
		"agent_listen = %q\ntls {\ncert_file = \"%s/here/cert.pem\"\nkey_file = \"%[2]s/here/key.pem\"\nca_file = \"%[2]s/here/ca.pem\"\n}", address, dir)})
	c.Master.Start()
	defer c.Master.End(syscall.SIGTERM)
	if api {
		address = c.Address
	}
	refused := func() error {
		conn, err := net.DialTimeout("tcp", address, cluster.Timeout)
		if err != nil {
			return err
		}
		defer conn.Close()
		_, _ = io.WriteString(conn, "not TLS")
		_, _ = io.ReadAll(conn)
		return nil
	}
	cluster.Eventually(t, "the port", refused)
	before, hello := c.Master.PeakMemory(), cluster.EndlessHello()
	for range 4000 {
		conn, err := net.DialTimeout("tcp", address, cluster.Timeout)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		_, _ = io.WriteString(conn, hello) // the master may have closed it
	}
	_ = refused() // it comes after the others
	if taken := c.Master.PeakMemory() - before; taken > 200 {
		t.Errorf("they took %d MB", taken)
	}
}

// Metrics that nobody reads don't fill the master's memory.
func TestUnreadMetrics(t *testing.T) {
	c := start(t, cluster.Site{})
	for i := range 40 { // a name is in each metric of its framework, and three times as long there
		cluster.Subscribe(t, c, as(mallory), cluster.With(func(info *mesos.FrameworkInfo) {
			info.Name = new(fmt.Sprint(i, strings.Repeat("%", 1000)))
		})).StepAside()
	}
	const call = `{"type":"GET_METRICS","get_metrics":{}}`
	newBystander(t, c).endures(func() {
		leaveUnread(t, c.Address, "/api/v1", call, 2, 3)
		leaveUnread(t, c.Address, "/api/v1", call, 0, 40)
	})
}

// A task that keeps the kernel's lock of a pipe in its sandbox doesn't stop the agent's threads. Nothing could wake them.
func TestLockedPipe(t *testing.T) {
	c := start(t, cluster.Site{})
	f := cluster.Subscribe(t, c, as(mallory))
	f.Run(cluster.Shell("holder", `exec /usr/bin/python3 -Sc '
import os, socket, time
os.unlink("stdout"); os.mkfifo("stdout")
pipe, (full, unread) = os.open("stdout", os.O_RDWR), socket.socketpair()
os.write(pipe, b"x")
try:
	while True: full.send(bytes(4096), socket.MSG_DONTWAIT)
except BlockingIOError: pass
child = os.fork()
if child == 0: os.splice(pipe, full.fileno(), 1)
while open(f"/proc/{child}/stat").read().split()[2] != "S": time.sleep(0.01)
os.mkdir("locked"); os.wait()'`))
	ask := func(path, file string) int {
		return cluster.Ask(t, http.MethodGet, c.Agents[0].Address, path+"?path="+f.SandboxPath("holder", file), "", nil, mallory.Header()...).Status
	}
	cluster.Eventually(t, "the task has the lock", func() error {
		if status := ask("/files/browse", "locked"); status != http.StatusOK {
			return fmt.Errorf("status %d", status)
		}
		return nil
	})
	for _, path := range []string{"/files/read", "/files/download", "/files/browse"} {
		if status := ask(path, "stdout"); status != http.StatusNotFound {
			t.Errorf("%s: status %d", path, status)
		}
	}
}
