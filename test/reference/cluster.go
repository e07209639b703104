package main

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"
)

// clusterConfig is a cluster that runs without root. It has an authorizer so that plugin call metrics appear. The
// format arguments are a folder, the master's address and the agent's address.
const clusterConfig = `
master {
  data_dir = "%[1]s/master"
  listen   = %[2]q
}
agent {
  work_dir    = "%[1]s/agent"
  runtime_dir = "%[1]s/run"
  listen      = %[3]q
  launcher    = "posix"
}
plugin "allocator" "drf" {}
plugin "authorizer" "opa" {
  config { policies = "%[1]s/allow.rego" }
}
log { level = "error" }
`

const subscribe = `{"type": "SUBSCRIBE", "subscribe": {"framework_info": {"name": "reference", "user": "nobody", "principal": "reference"}}}`

// scrape starts a master and an agent on loopback, and returns the metrics of both while a framework is subscribed.
func scrape() (snapshots []string, prometheus string) {
	dir, addresses := must(os.MkdirTemp("/tmp", "mezzo")), freeAddresses() // TMPDIR can be too long for the path of a socket
	defer os.RemoveAll(dir)
	file := filepath.Join(dir, "local.hcl")
	check(os.WriteFile(file, fmt.Appendf(nil, clusterConfig, dir, addresses[0], addresses[1]), 0o600))
	check(os.WriteFile(filepath.Join(dir, "allow.rego"), []byte("package mezzo.authz\n\nallow := true\n"), 0o600))
	daemon := mezzo("local", file)
	daemon.Stderr = os.Stderr
	check(daemon.Start())
	defer func() { _, _ = daemon.Process.Signal(syscall.SIGTERM), daemon.Wait() }() // the daemon logs its own errors
	out, err := mezzo("wait", "--master", addresses[0]).CombinedOutput()
	require(err == nil, "wait for the cluster: %s", out)

	client := &http.Client{Timeout: time.Minute}
	events := body(client.Post("http://"+addresses[0]+"/api/v1/scheduler", "application/json", strings.NewReader(subscribe)))
	defer events.Close()
	must(events.Read(make([]byte, 1)))
	get := func(url string) string {
		b := body(client.Get(url))
		defer b.Close()
		return string(must(io.ReadAll(b)))
	}
	for _, address := range addresses {
		snapshots = append(snapshots, get("http://"+address+"/metrics/snapshot"))
		prometheus += get("http://" + address + "/metrics")
	}
	return snapshots, prometheus
}

func freeAddresses() (all [2]string) {
	for i := range all {
		l := must(net.Listen("tcp", "127.0.0.1:0"))
		defer l.Close() // keep every listener open until we return, so the ports differ
		all[i] = l.Addr().String()
	}
	return all
}

func body(r *http.Response, err error) io.ReadCloser {
	check(err)
	require(r.StatusCode == http.StatusOK, "request %s: %s", r.Request.URL, r.Status)
	return r.Body
}
