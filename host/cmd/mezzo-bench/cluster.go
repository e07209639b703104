package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"
)

// resourcesFor are the resources of an agent that can run so many tasks at once.
func resourcesFor(tasks int) string {
	return fmt.Sprintf("cpus:%g;mem:%d;disk:100000;ports:[31000-32000]", max(64, math.Ceil(float64(tasks)*taskCPUs)), max(65536, tasks*taskMem))
}

// cluster is a master and an agent, processes of their own, with the three shipped plugins.
type cluster struct {
	bin, dir      string
	resources     string // the agent's
	plugins       string // the agent's further plugin blocks
	masterPlugins string // the master's
	master, agent string // host:port of the HTTP listeners
	masterConfig  string
	agentConfig   string
	masterProcess *exec.Cmd
	agentProcess  *exec.Cmd
}

// startCluster starts a cluster whose agent has room for so many tasks, and waits until the agent is registered. plugins are blocks
// of further plugins for the agent.
func startCluster(ctx context.Context, bin string, tasks int, plugins ...string) (*cluster, error) {
	return startClusterWith(ctx, bin, tasks, "", strings.Join(plugins, ""))
}

// startClusterWith is like startCluster, with further plugins for the master, too.
func startClusterWith(ctx context.Context, bin string, tasks int, masterPlugins, agentPlugins string) (_ *cluster, err error) {
	bin, err = filepath.Abs(bin)
	if err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp("", "mezzo-bench-")
	if err != nil {
		return nil, err
	}
	c := &cluster{bin: bin, dir: dir, resources: resourcesFor(tasks), plugins: agentPlugins, masterPlugins: masterPlugins}
	defer func() {
		if err != nil {
			err = errors.Join(err, c.stop())
		}
	}()
	if err := c.configure(ctx); err != nil {
		return nil, err
	}
	if c.masterProcess, err = c.start("master", c.masterConfig); err != nil {
		return nil, err
	}
	if err := c.startAgent(); err != nil {
		return nil, err
	}
	return c, c.wait(ctx, c.masterProcess.Process.Pid)
}

// images returns the folder where the agent looks for images.
func (c *cluster) images() string { return filepath.Join(c.dir, "images") }

func (c *cluster) startAgent() (err error) {
	c.agentProcess, err = c.start("agent", c.agentConfig)
	return err
}

func (c *cluster) wait(ctx context.Context, process int) error {
	wait := exec.CommandContext(ctx, filepath.Join(c.bin, "mezzo"), "wait", "--master", c.master, "--process", fmt.Sprint(process))
	if out, err := wait.CombinedOutput(); err != nil {
		return fmt.Errorf("the cluster did not come up: %w: %s%s", err, out, c.logTail())
	}
	return nil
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

const agentHCL = `
agent {
  listen     = %q
  masters    = [%q]
  work_dir   = %q
  plugin_dir = %q
  resources  = %q

  launch_timeout = "10m"
  images {
    registry = %q
  }
}
plugin "isolator" "cgroups" {}
`

func (c *cluster) configure(ctx context.Context) error {
	ports, err := freePorts(2)
	if err != nil {
		return err
	}
	policies, err := filepath.Abs(filepath.Join(c.bin, "..", "configs", "policies"))
	if err != nil {
		return err
	}
	c.master, c.agent = ports[0], ports[1]
	c.masterConfig, c.agentConfig = filepath.Join(c.dir, "master.hcl"), filepath.Join(c.dir, "agent.hcl")
	master := fmt.Sprintf(masterHCL, c.master, filepath.Join(c.dir, "master"), c.bin, policies) + c.masterPlugins
	agent := fmt.Sprintf(agentHCL, c.agent, c.master, filepath.Join(c.dir, "agent"), c.bin, c.resources, c.images()) + c.plugins
	if err := errors.Join(os.WriteFile(c.masterConfig, []byte(master), 0o600), os.WriteFile(c.agentConfig, []byte(agent), 0o600)); err != nil {
		return err
	}
	for _, config := range []string{c.masterConfig, c.agentConfig} {
		lock := exec.CommandContext(ctx, filepath.Join(c.bin, "mezzo"), "plugin", "lock", config)
		if out, err := lock.CombinedOutput(); err != nil {
			return fmt.Errorf("lock the plugins of %s: %w (build the programs by `make build`, or pass --bin): %s", config, err, out)
		}
	}
	return nil
}

func (c *cluster) start(role, config string) (*exec.Cmd, error) {
	log, err := os.OpenFile(filepath.Join(c.dir, role+".log"), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		return nil, err
	}
	defer log.Close()
	cmd := exec.Command(filepath.Join(c.bin, "mezzo"), role, config)
	cmd.Stdout, cmd.Stderr = log, log
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if err := cmd.Start(); err != nil {
		return nil, fmt.Errorf("start %s: %w (build the programs by `make build`, or pass --bin)", role, err)
	}
	return cmd, nil
}

// cpuTime returns how much CPU time the master, the agent, their plugins and the tasks have used, in seconds.
func (c *cluster) cpuTime() (float64, error) {
	return cpuTime(c.masterProcess.Process.Pid, c.agentProcess.Process.Pid)
}

// stop ends the processes and removes the folder.
func (c *cluster) stop() error {
	// Asked by SIGUSR1, the agent ends its tasks, too.
	for i, p := range []*exec.Cmd{c.agentProcess, c.masterProcess} {
		ask := []os.Signal{syscall.SIGUSR1, syscall.SIGTERM}[i]
		if p == nil || p.Process == nil || p.ProcessState != nil {
			continue
		}
		_ = p.Process.Signal(ask)
		kill := time.AfterFunc(20*time.Second, func() { _ = p.Process.Kill() })
		_ = p.Wait()
		kill.Stop()
	}
	return os.RemoveAll(c.dir)
}

// logTail is the end of the logs, for an error.
func (c *cluster) logTail() string {
	var out strings.Builder
	for _, role := range []string{"master", "agent"} {
		data, err := os.ReadFile(filepath.Join(c.dir, role+".log"))
		if err != nil {
			continue
		}
		fmt.Fprintf(&out, "\n%s.log:\n%s", role, data[max(0, len(data)-2000):])
	}
	return out.String()
}

// configuration says what was measured under.
func (c *cluster) configuration() []string {
	return []string{
		"one master and one agent, HTTP without TLS on loopback, allocator drf, authorizer opa with configs/policies, isolator cgroups",
		"registry: Raft of one member, every commit synced; agent's run store: written before each effect, not synced",
		"agent resources: " + c.resources,
	}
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

// get reads a path of one of the listeners.
func get(ctx context.Context, address, path string) ([]byte, error) {
	return call(ctx, http.MethodGet, address, path, nil)
}

// call sends a request, and returns the response's body. Any status but 200 is an error.
func call(ctx context.Context, method, address, path string, content io.Reader) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, method, "http://"+address+path, content)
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
		err = fmt.Errorf("%s %s: %s: %.200s", method, path, resp.Status, body)
	}
	return body, err
}
