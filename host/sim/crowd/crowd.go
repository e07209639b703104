// Package crowd simulates thousands of agents for benchmarks and tests. Each has a real connection to a real master,
// registers, answers pings, and sends status updates until they're acknowledged. But it runs nothing: a task with the command
// `true` finishes at once, one with `false` fails, and all others run until they're killed. There are no executors and no
// offer operations other than LAUNCH.
//
// It imports host/internal/link. The daemons don't import it.
package crowd

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/link"
	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// Crowd is a group of simulated agents. The zero value has none. Only one goroutine may add agents; all other methods are
// safe for concurrent use.
type Crowd struct {
	// OnLaunch, if set, gets each task that an agent launches, with the agent's host name. Agents call it concurrently.
	OnLaunch func(host string, task *mesos.TaskInfo)

	running sync.WaitGroup
	size    atomic.Int64
	tasks   atomic.Int64

	mu         sync.Mutex
	epoch      uint64 // the latest
	registered int    // in that epoch
}

// mostJoining is how many new agents register at a time. Unlike real ones, they share their CPUs.
const mostJoining = 256

// Add starts an agent, which runs until ctx ends. It waits while many others are still registering. The agent takes over r,
// which may have running tasks.
func (c *Crowd) Add(ctx context.Context, r *linkv1.Register, masters []string, dial link.Dial) error {
	a, err := newAgent(c, r)
	if err != nil {
		return err
	}
	if err := c.await(ctx, 0, int(c.size.Add(1))-mostJoining); err != nil {
		return err
	}
	a.client = link.NewClient(masters, dial, a, slog.New(slog.DiscardHandler))
	c.running.Go(func() { a.client.Run(ctx) })
	return nil
}

// Registered waits until all agents are registered in an epoch after the given one. 0 stands for any epoch.
func (c *Crowd) Registered(ctx context.Context, after uint64) error {
	return c.await(ctx, after, int(c.size.Load()))
}

func (c *Crowd) await(ctx context.Context, after uint64, agents int) error {
	for {
		c.mu.Lock()
		epoch, registered := c.epoch, c.registered
		c.mu.Unlock()
		if agents <= 0 || epoch > after && registered >= agents {
			return nil
		}
		if err := backoff.Sleep(ctx, 2*time.Millisecond); err != nil {
			return fmt.Errorf("only %d of %d agents have registered: %w", registered, c.size.Load(), err)
		}
	}
}

// count counts an agent that has registered in an epoch, or with -1, one that has lost its connection.
func (c *Crowd) count(epoch uint64, n int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if epoch > c.epoch {
		c.epoch, c.registered = epoch, 0
	}
	if epoch == c.epoch {
		c.registered += n
	}
}

// Epoch returns the latest epoch in which an agent has registered.
func (c *Crowd) Epoch() uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.epoch
}

// Tasks returns the number of tasks that are running, or whose end isn't acknowledged.
func (c *Crowd) Tasks() int { return int(c.tasks.Load()) }

// Wait waits until all agents have ended.
func (c *Crowd) Wait() { c.running.Wait() }

// Direct returns a link.Dial that connects to a master's listener for agents, without TLS.
func Direct(network, address string) link.Dial {
	return func(ctx context.Context, _ string) (net.Conn, error) {
		return (&net.Dialer{KeepAlive: -1}).DialContext(ctx, network, address)
	}
}

// Registration returns the registration of the nth agent, without tasks.
func Registration(n int, info *mesos.AgentInfo) *linkv1.Register {
	r := &linkv1.Register{
		AgentInfo: encode(info), Version: "simulated", HttpAddress: fmt.Sprintf("127.1.%d.%d:5051", n/250, n%250), Last: true,
	}
	for _, c := range []mesos.AgentInfo_Capability_Type{mesos.AgentInfo_Capability_MULTI_ROLE, mesos.AgentInfo_Capability_HIERARCHICAL_ROLE} {
		r.AgentCapabilities = append(r.AgentCapabilities, encode(&mesos.AgentInfo_Capability{Type: &c}))
	}
	return r
}

func encode(m proto.Message) []byte {
	data, _ := proto.MarshalOptions{AllowPartial: true}.Marshal(m) // only missing fields could fail it
	return data
}
