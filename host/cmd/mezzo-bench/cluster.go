package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"
)

// cluster is a master that a benchmark configures by hand, for simulated agents.
type cluster struct {
	bin, dir      string
	master        string // host:port of the HTTP listener
	masterConfig  string
	masterProcess *exec.Cmd
}

const masterHCL = `
master {
  listen     = %q
  data_dir   = %q
  plugin_dir = %q
}
plugin "allocator" "drf" {}
plugin "authorizer" "opa" {
  config {
    policies = %q
  }
}
`

func (c *cluster) start() (*exec.Cmd, error) {
	log, err := os.OpenFile(filepath.Join(c.dir, "master.log"), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		return nil, err
	}
	defer log.Close()
	cmd := exec.Command(filepath.Join(c.bin, "mezzo"), "master", c.masterConfig)
	cmd.Stdout, cmd.Stderr = log, log
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if err := cmd.Start(); err != nil {
		return nil, fmt.Errorf("start the master: %w (build the programs by `make build`, or pass --bin)", err)
	}
	return cmd, nil
}

// stop ends the master and removes the folder.
func (c *cluster) stop() error {
	if p := c.masterProcess; p != nil && p.ProcessState == nil {
		_ = p.Process.Signal(syscall.SIGTERM)
		kill := time.AfterFunc(20*time.Second, func() { _ = p.Process.Kill() })
		_ = p.Wait()
		kill.Stop()
	}
	return os.RemoveAll(c.dir)
}

// logTail is the end of the master's log in a folder, for an error.
func logTail(dir string) string {
	data, err := os.ReadFile(filepath.Join(dir, "master.log"))
	if err != nil {
		return ""
	}
	return fmt.Sprintf("\nmaster.log:\n%s", data[max(0, len(data)-2000):])
}

func freePorts(n int) ([]string, error) {
	var out []string
	for range n {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return nil, err
		}
		defer l.Close()
		out = append(out, l.Addr().String())
	}
	return out, nil
}

// get reads a path of one of the listeners. Any status but 200 is an error.
func get(ctx context.Context, address, path string) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address+path, nil)
	if err != nil {
		return nil, err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("GET %s: %s: %.200s", path, resp.Status, body)
	}
	return body, err
}
