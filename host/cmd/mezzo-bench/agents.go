package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/link"
	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/host/sim/crowd"
	"github.com/mezzo-cluster/mezzo/internal/server/listener"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

func newAgents(r *report, bin *string) *cobra.Command {
	m, idle := &masters{}, time.Duration(0)
	cmd := m.command(r, bin, "agents", "Measure how fast agents register, and what they cost when idle", func(ctx context.Context) (_ []figure, err error) {
		var bare time.Duration
		if m.secured {
			bare, err = handshakes(m.tls, m.agents)
		}
		began, cpu, away := time.Now(), m.countCPU(), max(0, m.agents-mostConnected())
		if err := cmp.Or(err, m.registerAndLeave(ctx, away), m.startAgents(ctx, &m.crowd, away, m.agents)); err != nil {
			return nil, err
		}
		took := time.Since(began)
		registering, _ := cpu()
		progress("waiting for %s", idle)
		_ = backoff.Sleep(ctx, idle/3) // for the allocator and the garbage collector
		cpu = m.countCPU()
		err = backoff.Sleep(ctx, idle)
		resting, _ := cpu()
		figures := []figure{
			{"connected_agents", "", m.agents - away, ""},
			{"register_seconds", "s", took.Seconds(), "4 for 20,000 without TLS"},
			{"master_cpu_us_per_agent", "µs", 1e6 * registering / float64(m.agents), ""},
			{"master_rss_mb", "MB", m.residentMB(), "250 for 10,000; 2000 for 50,000 with 500,000 tasks"},
			{"idle_cpu_percent", "% of a core", 100 * resting / max(idle, time.Millisecond).Seconds(), "2 for 10,000"},
		}
		if m.secured {
			figures = append(figures, figure{"registered_to_handshakes", "times", took.Seconds() / bare.Seconds(), "1.5"})
		}
		return figures, err
	})
	countFlag(cmd, &m.agents, "agents", 10_000, "number of simulated agents; those beyond the limit on open files disconnect after registering")
	cmd.Flags().IntVar(&m.tasks, "tasks", 0, "number of running tasks on all of them together")
	cmd.Flags().BoolVar(&m.secured, "tls", false, "use mutual TLS, and compare with bare handshakes")
	cmd.Flags().DurationVar(&idle, "duration", 30*time.Second, "how long to measure the idle master; it pings every 15s")
	return cmd
}

// reservedFiles is how many open files are kept for things other than agents.
const reservedFiles = 1000

// mostConnected returns how many agents a master accepts from this machine's address. The master also reserves files for raft_listen.
func mostConnected() int {
	files := listener.OpenFiles()
	return max(1, listener.PerAddress(files-reservedFiles-listener.RaftConnections(files)))
}

// registerAndLeave registers the first n agents, and disconnects them. The master keeps them and their tasks for ten minutes.
func (m *masters) registerAndLeave(ctx context.Context, n int) (err error) {
	for from := 0; from < n && err == nil; from += mostConnected() {
		var group crowd.Crowd
		connected, disconnect := context.WithCancel(ctx)
		err = m.startAgents(connected, &group, from, min(n, from+mostConnected()))
		disconnect()
		group.Wait()
	}
	return err
}

// startAgents registers a range of the agents. They dial the listener of the only master, without asking for its address.
func (m *masters) startAgents(ctx context.Context, c *crowd.Crowd, from, to int) error {
	if to-from > mostConnected() {
		return errTooManyAgents(mostConnected())
	}
	progress("registering %d agents", to-from)
	dial := crowd.Direct("tcp", m.listeners[0])
	if m.secured {
		d := tls.Dialer{NetDialer: &net.Dialer{KeepAlive: -1}, Config: m.tls.Clone()}
		dial = func(ctx context.Context, address string) (net.Conn, error) { return d.DialContext(ctx, "tcp", address) }
	}
	for n := from; n < to; n++ {
		r, err := m.registration(n)
		if err != nil {
			return err
		}
		if m.defaults {
			dial = dialFrom(r.GetHttpAddress())
		}
		if err := c.Add(ctx, r, m.listeners, dial); err != nil {
			return err
		}
	}
	return c.Registered(ctx, 0)
}

// dialFrom returns a link.Dial whose connections come from the host of a simulated agent's address.
func dialFrom(agent string) link.Dial {
	host, _, _ := net.SplitHostPort(agent)
	d := net.Dialer{KeepAlive: -1, LocalAddr: &net.TCPAddr{IP: net.ParseIP(host)}}
	return func(ctx context.Context, address string) (net.Conn, error) { return d.DialContext(ctx, "tcp", address) }
}

func errTooManyAgents(most int) error {
	return fmt.Errorf("there are only open files for %d agents; raise `ulimit -n`", most)
}

// longRunning returns the framework whose tasks the agents have from the start.
func longRunning() *mesos.FrameworkInfo {
	return &mesos.FrameworkInfo{
		Id: &mesos.FrameworkID{Value: proto.String(earlierMaster + "-0000")}, User: proto.String("root"), Name: proto.String("bench"),
		Checkpoint: proto.Bool(true), FailoverTimeout: proto.Float64(3600),
	}
}

// earlierMaster begins the IDs of the agents and of their framework, so that they are as long as real ones.
const earlierMaster = "c0ffee00-0000-4000-8000-000000000000"

// registration returns the registration of the nth agent, with its share of the tasks.
func (m *masters) registration(n int) (*linkv1.Register, error) {
	id, owner := fmt.Sprintf("%s-S%d", earlierMaster, n), longRunning()
	r, err := registration(id, n, owner)
	for i := n; i < m.tasks && err == nil; i += m.agents {
		var t *linkv1.Task
		t, err = runningTask(id, fmt.Sprint("task-", i), owner.GetId().GetValue(), "*")
		r.Tasks = append(r.Tasks, t)
	}
	if err == nil && len(r.Tasks) == 0 {
		r.FrameworkInfos = nil
	}
	return r, err
}
