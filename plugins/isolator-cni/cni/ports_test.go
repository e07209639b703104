//go:build linux

package cni

import (
	"context"
	"fmt"
	"maps"
	"net"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/isolator"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// A look at the machine takes time and memory for each socket. So the second look at a suspect is shared, too.
func TestSecondLookIsShared(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.config.Ports = &Ports{Only: "1-65535", Interval: time.Hour}
	f.restart()
	c := isolator.Container{ID: "suspect", Instance: f.instance}
	if _, err := f.i.Prepare(t.Context(), isolator.Spec{Container: c}); err != nil {
		t.Fatal(err)
	}
	if err := f.i.saveTenant(c, tenant{PIDs: "ended"}); err != nil {
		t.Fatal(err)
	}
	l := &f.i.listeners
	l.at, l.ports = time.Now().Add(-time.Second), map[string]*portSet{"ended": {}}
	l.ports["ended"].add(80)
	if stray, _ := f.i.strayPorts(t.Context(), c); len(stray) > 0 {
		t.Errorf("it's blamed for the ports %s of an earlier look", stray)
	}
	if l.ports["ended"] != nil {
		t.Error("other containers don't get the result of the second look")
	}
}

// A task can stall the scan of its processes. That must not delay the ends of other tasks.
func TestStuckLookDoesntHoldUpWatchers(t *testing.T) {
	t.Parallel()
	l := &listeners{scanning: make(chan struct{})}
	ended, stop := context.WithCancel(t.Context())
	stop()
	if ports := slices.Collect(l.of(ended, "ended", time.Now()).all); len(ports) > 0 || !l.at.IsZero() {
		t.Errorf("got the ports %v from a look at %v; want no look", ports, l.at)
	}
}

// A task can have any number of connections, so they must not take the plugin's memory. Nor must they hide a newer listener.
func TestConnectionsTakeNoMemory(t *testing.T) { //nolint:paralleltest // it measures allocations
	const connections = 1000
	var want []uint64
	for _, address := range []string{"127.0.0.1:0", ":0", "127.0.0.1:0", ":0"} { // ":0" is in the table for IPv6, if there is one
		l, err := net.Listen("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		want = append(want, uint64(l.Addr().(*net.TCPAddr).Port))
		for range connections / 4 {
			client, err := net.Dial("tcp", l.Addr().String())
			if err != nil {
				t.Fatal(err)
			}
			defer client.Close()
			server, err := l.Accept()
			if err != nil {
				t.Fatal(err)
			}
			defer server.Close()
		}
	}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	found := listeningSockets()
	runtime.ReadMemStats(&after)
	if each := (after.TotalAlloc - before.TotalAlloc) / connections; each > 100 {
		t.Errorf("each connection takes %d bytes", each)
	}
	if got := slices.Sorted(maps.Values(found)); !slices.Equal(got, slices.Sorted(slices.Values(want))) {
		t.Errorf("found the ports %v, want %v", got, want)
	}
}

// A process keeps its sockets after its first thread has exited.
func TestListenerWithoutFirstThread(t *testing.T) {
	t.Parallel()
	port, pids := listenInNamespace(t, `import ctypes, os, socket, sys, threading, time
listener = socket.create_server(("127.0.0.1", 0))
def stay():
    while "zombie" not in open("/proc/self/status").read():
        time.sleep(0.001)
    print(listener.getsockname()[1], os.readlink("/proc/thread-self/ns/pid"), flush=True)
    time.sleep(1000)
threading.Thread(target=stay).start()
ctypes.CDLL(None).pthread_exit(0)`)
	if got := slices.Collect(look()[pids].all); !slices.Equal(got, []uint64{port}) {
		t.Errorf("found the ports %v, want %d", got, port)
	}
}

// A thousand containers can share the same listeners, so checking one must not take memory for each port.
func TestManyListeners(t *testing.T) { //nolint:paralleltest // it measures allocations
	f := newFixture(t)
	f.config.Ports = &Ports{Only: "2000-65535", Interval: time.Hour}
	f.restart()
	const pids = "pid:[1]"
	open := new(portSet)
	open.add(2003)
	for port := uint64(1990); port < 56_000; port += 2 {
		open.add(port)
	}
	c := isolator.Container{ID: "suspect", Instance: f.instance}
	if _, err := f.i.Prepare(t.Context(), isolator.Spec{Container: c}); err != nil {
		t.Fatal(err)
	}
	if err := f.i.saveTenant(c, tenant{PIDs: pids, Ports: resource.Ranges{{Begin: 2006, End: 2008}, {Begin: 2000, End: 2000}}}); err != nil {
		t.Fatal(err)
	}
	f.i.listeners.at, f.i.listeners.ports = time.Now().Add(time.Hour), map[string]*portSet{pids: open} // so that the check needs no other look
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	stray, _ := f.i.strayPorts(t.Context(), c)
	runtime.ReadMemStats(&after)
	if bytes := after.TotalAlloc - before.TotalAlloc; bytes > 32<<10 {
		t.Errorf("the check takes %d bytes", bytes)
	}
	if want := "[2002-2004,2010-2010,"; len(stray) != 32 || !strings.HasPrefix(stray.String(), want) {
		t.Errorf("got %d ranges that begin with %.30s, want 32 that begin with %s", len(stray), stray, want)
	}
}

// listenInNamespace runs a Python script in a new pid namespace until the test ends. It returns the port and the namespace that the script prints.
func listenInNamespace(t *testing.T, script string) (port uint64, pids string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "/usr/bin/python3", "-c", script)
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWPID}
	output, _ := cmd.StdoutPipe()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() })
	if _, err := fmt.Fscan(output, &port, &pids); err != nil {
		t.Fatal(err)
	}
	return port, pids
}
