//go:build linux

package hostile

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"golang.org/x/sys/unix"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/mezzo-cluster/mezzo/test/cluster"
	"github.com/mezzo-cluster/mezzo/test/leak"
)

// intrude runs in a task, as `intruder intrude NAME LISTENER...`. The name is that of an attack, or the path for a GET
// request. It prints "harm" for each listener with which it succeeds.
func intrude(name string, listeners []string) {
	try, ok := map[string]func(network, address string) error{"shutdown": shutPluginDown, "raft": depose, "perf": countEvents}[name]
	if !ok {
		try = get(name)
	}
	for _, l := range listeners {
		network, address, _ := strings.Cut(l, ":")
		if err := try(network, address); err != nil {
			fmt.Fprintf(os.Stderr, "%s: %v\n", l, err)
		} else {
			fmt.Println("harm:", name, l)
		}
	}
}

// shutPluginDown asks a plugin to end, like its host.
func shutPluginDown(network, address string) error {
	if network == "tcp" {
		address = "dns:" + address
	} else {
		address = "unix:" + address
	}
	conn, err := grpc.NewClient(address, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		return err
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	return conn.Invoke(ctx, "/plugin.GRPCController/Shutdown", &emptypb.Empty{}, &emptypb.Empty{})
}

// countEvents opens a performance event of this process, which the kernel allows by default.
func countEvents(_, _ string) error {
	_, err := unix.PerfEventOpen(&unix.PerfEventAttr{
		Type: unix.PERF_TYPE_SOFTWARE, Size: unix.PERF_ATTR_SIZE_VER5, Bits: unix.PerfBitExcludeKernel | unix.PerfBitExcludeHv,
	}, 0, -1, -1, 0)
	return err
}

// get returns an attack that requests a path without credentials.
func get(path string) func(network, address string) error {
	return func(network, address string) error {
		if network != "tcp" {
			return fmt.Errorf("not tried over %s", network)
		}
		return cluster.GetJSON(address, path, nil)
	}
}

// depose tries to make a master believe that another one was elected.
func depose(network, address string) error {
	if network != "tcp" {
		return fmt.Errorf("not tried over %s", network)
	}
	trans, err := raft.NewTCPTransport("127.0.0.1:0", nil, 1, 2*time.Second, io.Discard)
	if err != nil {
		return err
	}
	defer trans.Close()
	const term = 1 << 40
	self := trans.EncodePeer("intruder", "127.0.0.1:1")
	header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte("intruder"), Addr: self}
	var answer raft.AppendEntriesResponse
	return trans.AppendEntries("", raft.ServerAddress(address), &raft.AppendEntriesRequest{RPCHeader: header, Term: term, Leader: self}, &answer)
}

// intruder returns the path of a copy of this program that every user can run.
func intruder(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	data, err := os.ReadFile("/proc/self/exe")
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(dir, "intruder")
	if err := os.WriteFile(path, data, 0o755); err != nil {
		t.Fatal(err)
	}
	return path
}

// listenersOf returns the sockets that a cluster's daemons and plugins listen on, such as "tcp:127.0.0.1:5050". Tasks
// could find them in /proc/net, but that also has the sockets of other programs, which the test mustn't attack.
func listenersOf(t *testing.T, c *cluster.Cluster) []string {
	t.Helper()
	var out []string
	for _, d := range []*cluster.Daemon{c.Master, c.Agents[0].Daemon} {
		all := append(pluginsOf(t, d), leak.Process{PID: d.PID()})
		for _, p := range all {
			out = append(out, listenersOfProcess(t, p.PID)...)
		}
	}
	return out
}

func listenersOfProcess(t *testing.T, pid int) []string {
	t.Helper()
	fds, err := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", pid))
	if err != nil {
		t.Fatal(err)
	}
	open := map[string]bool{}
	for _, fd := range fds {
		if target, err := os.Readlink(fd); err == nil {
			open[strings.TrimSuffix(strings.TrimPrefix(target, "socket:["), "]")] = true
		}
	}
	var out []string
	for _, f := range socketTable(t, fmt.Sprintf("/proc/%d/net/tcp", pid)) {
		const address, state, inode = 1, 3, 9
		var port int
		if _, err := fmt.Sscanf(f[address], "0100007F:%X", &port); err == nil && f[state] == "0A" && open[f[inode]] {
			out = append(out, fmt.Sprintf("tcp:127.0.0.1:%d", port))
		}
	}
	for _, f := range socketTable(t, fmt.Sprintf("/proc/%d/net/unix", pid)) {
		const flags, inode, path = 3, 6, 7
		if len(f) > path && f[flags] == "00010000" && open[f[inode]] {
			out = append(out, "unix:"+f[path])
		}
	}
	return out
}

// socketTable returns the fields of each line in a file of /proc/net, without the heading.
func socketTable(t *testing.T, path string) [][]string {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	var out [][]string
	for _, line := range strings.Split(strings.TrimSpace(string(data)), "\n")[1:] {
		out = append(out, strings.Fields(line))
	}
	return out
}
