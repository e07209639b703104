//go:build linux

package hostile

import (
	"fmt"
	"io"
	"net/http"
	"net/url"
	"sync"
	"testing"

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
