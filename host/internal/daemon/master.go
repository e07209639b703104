package daemon

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/inventory"
	"github.com/mezzo-cluster/mezzo/host/internal/api"
	"github.com/mezzo-cluster/mezzo/host/internal/api/change"
	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/api/masterapi"
	"github.com/mezzo-cluster/mezzo/host/internal/api/members"
	"github.com/mezzo-cluster/mezzo/host/internal/api/metrics"
	"github.com/mezzo-cluster/mezzo/host/internal/api/proxy"
	"github.com/mezzo-cluster/mezzo/host/internal/api/web"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/host/internal/auth/identity"
	"github.com/mezzo-cluster/mezzo/host/internal/auth/join"
	"github.com/mezzo-cluster/mezzo/host/internal/auth/tlsconfig"
	"github.com/mezzo-cluster/mezzo/host/internal/config"
	"github.com/mezzo-cluster/mezzo/host/internal/link"
	"github.com/mezzo-cluster/mezzo/host/internal/link/transport"
	"github.com/mezzo-cluster/mezzo/host/internal/master"
	"github.com/mezzo-cluster/mezzo/host/internal/master/registry/peer"
	"github.com/mezzo-cluster/mezzo/host/internal/master/registry/raftstore"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin"
	pluginhook "github.com/mezzo-cluster/mezzo/host/internal/plugin/hook"
	"github.com/mezzo-cluster/mezzo/host/internal/telemetry"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
	"github.com/mezzo-cluster/mezzo/internal/server/audit"
	"github.com/mezzo-cluster/mezzo/internal/server/listener"
	"github.com/mezzo-cluster/mezzo/internal/server/owner"
	"github.com/mezzo-cluster/mezzo/internal/sys/ownfolder"
	"github.com/mezzo-cluster/mezzo/internal/version"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/proto/kind"
)

// masterDaemon is a running master. While it is the leader, it has an epoch.
type masterDaemon struct {
	Options
	conf    *config.Master
	started time.Time
	plugins *plugin.Host
	control *auth.Control
	tracer  *telemetry.Tracer // nil if tracing is off
	hooks   pluginhook.Chain
	audit   *auth.Auditor
	ui      *web.UI
	replies *change.Replies
	feed    masterapi.Feed
	proxy   *proxy.Proxy
	gate    *admit.Gate

	listener   net.Listener
	localhost  *os.File // the listener's port on the other loopback address; may be nil
	advertised string
	hostname   string
	agents     string          // the address that agents have to connect to
	key        *peer.Key       // nil without raft_key_file
	joined     *join.Authority // nil without join_key_file
	store      *raftstore.Store
	link       *link.Server
	linkErr    chan error
	api        *api.Master
	members    *members.API
	issuer     *identity.Issuer
	web        *api.Server
	measured   *metrics.HTTP

	epoch atomic.Pointer[epoch]
	// backup is nil unless this master keeps backups.
	backup atomic.Pointer[replica.BackupReport]
	// authenticator is nil until the API has been created. Other masters can ask for the revisions before that.
	authenticator atomic.Pointer[auth.Authenticator]
}

// MakeDataDir creates data_dir if it's missing. It returns an error if other users could put something there.
func MakeDataDir(dataDir string) error {
	return ownfolder.Make("data_dir", dataDir, 0o711) // plugins run as other users, and have their folders in it
}

// registryDir returns the folder of the registry in data_dir.
func registryDir(dataDir string) string { return filepath.Join(dataDir, "registry") }

// hasRegistry reports whether data_dir has a registry.
func hasRegistry(dataDir string) bool { return raftstore.Exists(registryDir(dataDir)) }

// newMaster opens the master's registry and listeners. run closes them. On error, newMaster closes them itself.
func newMaster(o Options, h *plugin.Host) (_ *masterDaemon, err error) {
	m := &masterDaemon{
		Options: o, conf: o.Settings.Master, started: time.Now().UTC(), plugins: h,
		replies: change.NewReplies(), linkErr: make(chan error, 1), measured: metrics.NewHTTP(),
		gate: newGate(listener.MasterHTTPConnections(o.Settings.Master.MaxHTTPConnections)),
	}
	m.Log = o.Log.With("daemon", "master")
	m.control = control(h, m.Options)
	m.control.Daemon = auth.TheMaster
	m.tracer, m.measured.Answered = o.newTracer("mezzo-master", m.conf.Hostname), m.logRequest
	m.hooks = pluginhook.New(h.Of(kind.Hook))
	defer func() {
		if err != nil {
			err = errors.Join(err, m.close())
		}
	}()
	if m.hostname, err = inventory.Hostname(m.conf.Hostname); err != nil {
		return nil, err
	}
	if m.joined, err = tlsconfig.JoinAuthority(m.conf); err != nil {
		return nil, err
	}
	if m.listener, err = listener.Listen(m.conf.Listen, "the master's HTTP API"); err != nil {
		return nil, err
	}
	listener.KeepLocalhost(m.listener.Addr(), m.Log, func(port *os.File) error { m.localhost = port; return nil })
	m.advertised = advertised(m.conf.Advertise, m.listener)
	// Lock the registry before listening for agents: the socket belongs to this data_dir, too.
	if err := m.openRegistry(); err != nil {
		return nil, err
	}
	m.audit = audit.Open(m.conf.DataDir, m.conf.AuditSize, audit.Daemon{Kind: audit.Master, Name: m.advertised}, m.Log)
	if err := m.openEnrollment(); err != nil {
		return nil, err
	}
	return m, m.openLink()
}

// openLink starts listening for agents.
func (m *masterDaemon) openLink() error {
	l, handshake, err := m.listenForAgents()
	if err != nil {
		return err
	}
	if m.Local {
		l = owner.Listener(l, m.Log)
	}
	l = listener.Limit(l, listener.AgentConnections(m.conf.MaxHTTPConnections, m.conf.RaftListen != ""), m.Log)
	if m.conf.RaftListen != "" {
		leads := func() bool { return m.epoch.Load() != nil }
		l = transport.LeaderOnly(l, leads, m.store.LastContact, 3*m.conf.ElectionTimeout)
	}
	// Twice as many connections, because a broken one can take a while to end.
	m.link = link.NewServer(handshake, 2*m.conf.MaxAgentsPerCertificate, m.Log)
	m.link.Gate = m.gate
	m.link.Publish(m.documents)
	go func() { m.linkErr <- m.link.Serve(l) }()
	return nil
}

// listenForAgents listens on agent_listen, or if it is empty, on a Unix socket. Without TLS, the handshake is nil.
func (m *masterDaemon) listenForAgents() (net.Listener, link.Handshake, error) {
	if m.conf.AgentListen == "" {
		path := agentSocket(m.conf.DataDir)
		m.agents = transport.SocketPrefix + path
		l, err := transport.ListenSocket(path, m.Log)
		return l, nil, err
	}
	handshake, err := tlsconfig.ForAgents(m.conf.TLS, m.key, m.joined, m.Log)
	if err != nil {
		return nil, nil, err
	}
	l, err := listener.Listen(m.conf.AgentListen, "agents")
	if err != nil {
		return nil, nil, err
	}
	m.agents = m.conf.AgentAddress(l.Addr().String())
	return l, handshake, nil
}

// advertised returns the address that clients should use for a listener.
func advertised(configured string, l net.Listener) string {
	if configured != "" {
		return configured
	}
	return l.Addr().String()
}

// run serves until ctx ends or something fails, and closes everything.
func (m *masterDaemon) run(ctx context.Context) (err error) {
	defer func() { err = errors.Join(err, m.close()) }()
	if err := m.routes(); err != nil {
		return err
	}
	handler, most := m.measured.Wrap(m.members.Announcing(m.api)), listener.MasterHTTPConnections(m.conf.MaxHTTPConnections)
	if m.web, err = m.serveHTTP(m.listener, handler, tlsconfig.OfMaster(m.conf), most); err != nil {
		return err
	}
	watching, stop := context.WithCancel(ctx)
	defer stop()
	go m.control.Run(watching, nil)
	go m.watchAuthorizer(watching)
	go m.ui.Run(watching)
	go m.runEnrollment(watching)
	go m.keepBackups(watching)
	m.follow()
	m.Log.Info("master started", "http", m.listener.Addr().String(), "version", version.Mezzo(), "server", m.store.ServerID())
	for {
		select {
		case <-ctx.Done():
			return nil
		case err := <-m.web.Failed:
			return err
		case err := <-m.linkErr:
			return fmt.Errorf("serve agents: %w", err)
		case err := <-m.store.Failed():
			return err
		case from, ok := <-m.store.Epochs():
			if !ok {
				return errors.New("the registry stopped")
			}
			if err := m.startEpoch(from); err != nil {
				return err
			}
		case err := <-m.failed():
			return err
		}
	}
}

// failed returns the channel with the error that ends the current epoch. It is nil if there is no epoch.
func (m *masterDaemon) failed() <-chan error {
	if e := m.epoch.Load(); e != nil {
		return e.failed
	}
	return nil
}

// startEpoch ends the current epoch and starts the next one. If from.Number is 0, this master is no longer the leader.
func (m *masterDaemon) startEpoch(from raftstore.Epoch) error {
	m.endEpoch()
	if from.Number == 0 {
		leader, _ := m.store.Leader()
		m.link.Follow()
		m.Log.Warn("this master is no longer the leader", "leader", leader.HTTP)
		return nil
	}
	e, err := m.newEpoch(from)
	if err != nil {
		return err
	}
	m.epoch.Store(e)
	e.start()
	m.Log.Info("this master is the leader", "epoch", e.number, "master", e.id, "agents", len(from.State.Agents))
	return nil
}

func (m *masterDaemon) endEpoch() {
	if e := m.epoch.Swap(nil); e != nil {
		e.end()
	}
}

// close closes everything in reverse order.
func (m *masterDaemon) close() error {
	m.endEpoch()
	if m.web != nil {
		m.web.Stop()
	} else if m.listener != nil {
		_ = m.listener.Close()
	}
	_ = m.localhost.Close() // fails if there is none
	if m.link != nil {
		m.link.Stop()
	}
	if m.store != nil {
		return errors.Join(m.audit.Close(), m.store.Close())
	}
	return nil
}

// State returns the published state for the API. It is nil while this master isn't the leader.
func (m *masterDaemon) State() *master.State {
	if e := m.epoch.Load(); e != nil {
		return e.loop.State()
	}
	return nil
}

// Enqueue queues an event from the API.
func (m *masterDaemon) Enqueue(ctx context.Context, event master.Event) error {
	if e := m.epoch.Load(); e != nil {
		return e.enqueue(ctx, event)
	}
	return members.ErrNotLeading
}

// Leader implements endpoint.Leadership.
func (m *masterDaemon) Leader() endpoint.Leader {
	if e := m.epoch.Load(); e != nil {
		if !m.store.Confirm(e.ctx, e.number) {
			return endpoint.Leader{}
		}
		return endpoint.Leader{Self: true, Ready: true, Address: m.advertised}
	}
	member, known := m.store.Leader()
	return endpoint.Leader{Self: known && member.HTTP == m.advertised, Address: member.HTTP}
}

// watchAuthorizer tells the state machine when the authorizer goes down or comes back. While it is down, frameworks
// can't subscribe, so they must not be removed for staying away.
func (m *masterDaemon) watchAuthorizer(ctx context.Context) {
	plugins := m.plugins.Of("authorizer")
	if len(plugins) == 0 {
		return
	}
	ticker := time.NewTicker(authorizerPoll)
	defer ticker.Stop()
	var last *epoch
	up := true
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		e, ready := m.epoch.Load(), isReady(plugins[0])
		if e == nil || e == last && ready == up {
			continue
		}
		if e != last && ready {
			last, up = e, true // a new state machine assumes that the authorizer is ready
			continue
		}
		last, up = e, ready
		if ready {
			e.loop.Post(master.AuthorizerReady{})
		} else {
			e.loop.Post(master.AuthorizerDown{})
		}
	}
}

// authorizerPoll is the interval between checks of the authorizer's state. It can be long compared to a call, because
// the timers that depend on it run for many seconds.
const authorizerPoll = 250 * time.Millisecond

// leading implements members.API.Leading.
func (m *masterDaemon) leading() (*master.State, *mesos.MasterInfo) {
	if e := m.epoch.Load(); e != nil {
		return e.loop.State(), e.info
	}
	return nil, nil
}
