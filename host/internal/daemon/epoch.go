package daemon

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"strconv"
	"sync"
	"time"
	"uuid"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/config"
	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/host/internal/loop/effect"
	"github.com/mezzo-cluster/mezzo/host/internal/master"
	"github.com/mezzo-cluster/mezzo/host/internal/master/registry/raftstore"
	pluginallocator "github.com/mezzo-cluster/mezzo/host/internal/plugin/allocator"
	"github.com/mezzo-cluster/mezzo/internal/version"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// masterLoop drives the master's machine.
type masterLoop = effect.Loop[master.Event, master.Effect, master.State]

// epoch is a period in which this master is the leader: a state machine built from the registry, and everything that
// drives it.
type epoch struct {
	daemon *masterDaemon
	id     string
	number uint64
	info   *mesos.MasterInfo

	loop   *masterLoop
	timers *effect.Timers[master.TimerID]
	driver *pluginallocator.Driver // nil without an allocator

	ctx    context.Context //nolint:containedctx // ends with the epoch
	cancel context.CancelFunc
	done   sync.WaitGroup
	failed chan error
}

func (m *masterDaemon) newEpoch(from raftstore.Epoch) (*epoch, error) {
	e := &epoch{daemon: m, id: uuid.New().String(), number: from.Number, failed: make(chan error, 3)}
	var err error
	if e.info, err = m.masterInfo(e.id); err != nil {
		return nil, err
	}
	c, secret := m.conf, make([]byte, 32)
	_, _ = rand.Read(secret) // never fails
	machine := master.New(master.Config{
		ID: e.id, Epoch: from.Number, Info: e.info, Started: m.started, Secret: secret,
		PingInterval: c.AgentPingTimeout, MaxMissedPings: c.MaxAgentPingTimeouts, ReregisterTimeout: c.AgentReregisterTimeout,
		PingsWhileDisconnected: !c.ExplicitReregisterTimeout,
		MaxAgentBytes:          max(c.MaxAgentsPerCertificate, leastAgents) * agentShare, MaxPrincipalBytes: int(c.MaxPrincipalMemory),
		MinReturningPercent: 100 - c.RecoveryAgentRemovalLimit, RemovalInterval: c.AgentRemovalRateLimit.Interval(),
		DrainGrace: c.DrainMaxGracePeriod, DrainAcknowledgementTimeout: c.DrainAcknowledgementTimeout, RequireDomain: c.RequireAgentDomain,
		RegistryInterval: c.RegistryGCInterval, RegistryMaxAge: c.RegistryMaxAgentAge, RegistryMaxCount: c.RegistryMaxAgentCount,
		OfferTimeout: c.OfferTimeout, Weights: c.Weights, MaxAgentShare: c.MaxAgentShare, NoRootSubmissions: !c.RootSubmissions,
		MaxCompletedFrameworks: orNone(c.MaxCompletedFrameworks), MaxCompletedTasks: orNone(c.MaxCompletedTasksPerFramework),
		MaxUnreachableTasks: orNone(c.MaxUnreachableTasksPerFramework),
	}, from.State, effect.Now())
	e.timers = effect.NewTimers(e.timerFired)
	executor := effect.NewMasterExecutor(effect.MasterPorts{
		Schedulers: m.api.Streams(), Agents: agentPort{m}, Registry: registryPort{e}, Allocator: allocatorPort{e},
		Timers: e.timers, Replies: m.replies, Log: m.Log,
	})
	m.feed.Publish(machine.Changes())
	e.loop = effect.NewLoop(machine, effect.Now, func(ctx context.Context, effects []master.Effect) error {
		// A leader that was frozen or cut off must not act on timers and requests. If it is deposed, end closes its connections.
		if !m.store.Confirm(ctx, e.number) {
			return nil
		}
		m.feed.Publish(machine.Changes())
		return executor.Run(ctx, effects)
	}, master.EventName)
	if p := m.plugins.Of("allocator"); len(p) > 0 {
		e.driver = pluginallocator.New(p[0], allocatorClient{e}, m.Log)
	} else {
		m.Log.Warn("no allocator configured: there will be no offers")
	}
	e.ctx, e.cancel = context.WithCancel(context.Background())
	return e, nil
}

func (e *epoch) timerFired(id master.TimerID) {
	if id.Kind == master.TimerFailover {
		e.depart(master.TimerFired{ID: id})
		return
	}
	e.loop.Post(master.TimerFired{ID: id})
}

// depart queues an event about a framework that has disconnected or expired, and doesn't wait. A tenant can cause thousands at once.
func (e *epoch) depart(ev master.Event) {
	go func() { _ = e.loop.EnqueueBulk(e.ctx, ev) }() // the only error is that the epoch has ended
}

// enqueue queues an event from the API.
func (e *epoch) enqueue(ctx context.Context, ev master.Event) error {
	if _, ok := ev.(master.StreamClosed); ok {
		e.depart(ev)
		return nil
	}
	return e.loop.Enqueue(ctx, ev)
}

// agentShare is how much of the master's memory is reserved for each agent that shares a certificate with others. A single
// one can use the shares of leastAgents. That is enough for 10,000 large tasks.
const (
	agentShare  = 5 << 20
	leastAgents = 20
)

// orNone converts a configured 0 to -1. For the state machines, 0 means the default, and -1 means none.
func orNone[T int | time.Duration](n T) T {
	if n == 0 {
		return -1
	}
	return n
}

// start starts the state machine and everything that drives it. It queues Started before others can queue events.
func (e *epoch) start() {
	e.loop.Post(master.Started{})
	e.done.Go(func() {
		if err := e.loop.Run(e.ctx); err != nil {
			e.fail(fmt.Errorf("run the master: %w", err))
		}
	})
	info, err := proto.Marshal(e.info)
	if err != nil {
		e.fail(fmt.Errorf("encode master info: %w", err))
		return
	}
	e.daemon.link.Lead(e.number, &linkv1.Welcome{
		MasterId: e.id, Version: version.Mezzo(), MasterInfo: info,
		AnonymousClients: e.daemon.conf.Authentication == nil, NoRoot: !e.daemon.conf.RootSubmissions,
	}, linkHandler{e})
	e.daemon.plugins.SetLeading(true)
	e.done.Go(e.sweepEntries)
	e.done.Go(e.checkGroups)
	e.done.Go(func() { e.daemon.issuer.Maintain(e.ctx) })
	if len(e.daemon.hooks) > 0 {
		e.done.Go(e.announceLeadership)
	}
	if e.driver != nil {
		e.done.Go(func() {
			if err := e.driver.Run(e.ctx); err != nil && e.ctx.Err() == nil && !errors.Is(err, effect.ErrStopped) {
				e.fail(fmt.Errorf("drive the allocator: %w", err))
			}
		})
	}
}

func (e *epoch) fail(err error) {
	select {
	case e.failed <- err:
	default: // the daemon is already ending
	}
}

// end stops the state machine, and closes all streams and connections.
func (e *epoch) end() {
	e.daemon.plugins.SetLeading(false)
	e.loop.Post(master.EpochEnded{})
	ctx, cancel := context.WithTimeout(context.Background(), drainTime)
	defer cancel()
	_ = e.loop.Settle(ctx) // a loop that has stopped has nothing to say any more
	e.daemon.link.Follow()
	e.cancel()
	e.timers.Stop()
	e.done.Wait()
	e.daemon.feed.End()
	e.daemon.api.Streams().CloseAll()
	e.daemon.replies.Abandon()
}

// masterInfo returns the description of this master for schedulers and agents.
func (m *masterDaemon) masterInfo(id string) (*mesos.MasterInfo, error) {
	host, portText, err := net.SplitHostPort(m.advertised)
	if err != nil {
		return nil, fmt.Errorf("parse advertised address %q: %w", m.advertised, err)
	}
	port, err := strconv.ParseUint(portText, 10, 16)
	if err != nil {
		return nil, fmt.Errorf("parse advertised address %q: %w", m.advertised, err)
	}
	ip := net.IPv4zero
	if addrs, err := net.LookupIP(host); err == nil {
		for _, a := range addrs {
			if a.To4() != nil {
				ip = a
				break
			}
		}
	}
	return &mesos.MasterInfo{
		Id: &id,
		// Like Mesos, this reads the four bytes of the address as a little-endian integer.
		Ip:   proto.Uint32(binary.LittleEndian.Uint32(ip.To4())),
		Port: proto.Uint32(uint32(port)), Pid: proto.String("master@" + net.JoinHostPort(ip.String(), portText)),
		Hostname: &m.hostname, Version: proto.String(version.Mesos), Domain: config.Domain(m.conf.Region, m.conf.Zone),
		Address: &mesos.Address{Hostname: &m.hostname, Ip: proto.String(ip.String()), Port: proto.Int32(int32(port))},
		Capabilities: []*mesos.MasterInfo_Capability{
			{Type: mesos.MasterInfo_Capability_AGENT_UPDATE.Enum()}, {Type: mesos.MasterInfo_Capability_AGENT_DRAINING.Enum()},
			{Type: mesos.MasterInfo_Capability_QUOTA_V2.Enum()},
		},
	}, nil
}
