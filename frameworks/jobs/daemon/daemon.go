// Package daemon reads the scheduler's configuration, and connects its parts. Only the command imports it.
package daemon

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/apiserver"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/metrics"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/store"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/upload"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team"
	"github.com/mezzo-cluster/mezzo/internal/server"
	"github.com/mezzo-cluster/mezzo/internal/server/listener"
	"github.com/mezzo-cluster/mezzo/internal/server/measure"
	"github.com/mezzo-cluster/mezzo/internal/server/owner"
	"github.com/mezzo-cluster/mezzo/internal/server/remoteauth"
	"github.com/mezzo-cluster/mezzo/internal/sys/memsize"
	"github.com/mezzo-cluster/mezzo/internal/sys/ownfolder"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
	"github.com/mezzo-cluster/mezzo/sdk/pemfile"
)

// maxConnections is for each listener. Clients must not use up the descriptors that the store needs.
const maxConnections = 4000

// Run runs a scheduler until ctx ends. Its tasks keep running.
func Run(ctx context.Context, c *Config, log *slog.Logger) error {
	return c.run(ctx, fileFollower{}, log)
}

func (c *Config) run(ctx context.Context, file fileFollower, log *slog.Logger) error {
	memsize.LimitHeap()
	c.warn(log)
	shared, err := c.openDocuments()
	if err != nil {
		return err
	}
	options, err := c.storeOptions(shared, log)
	if err != nil {
		return err
	}
	for {
		err := c.serve(ctx, options, shared, file, log)
		if !errors.Is(err, store.ErrLastMember) {
			return err
		}
		log.Warn("continuing as the only scheduler", "reason", err)
		if err := store.Recover(ctx, options); err != nil {
			return err
		}
	}
}

// serve opens the store, and serves it until ctx ends or a part fails.
func (c *Config) serve(ctx context.Context, options store.Options, shared *documents, file fileFollower, log *slog.Logger) (err error) {
	var repairs upload.Progress
	var masters contact
	options.About = file.addTo(masters.addTo(repairs.AddTo(options.About)))
	s, err := store.Open(options)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.Close()) }()
	t, err := c.newServer(s, shared, log)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, t.server.Audit.Close()) }()
	group, running := errgroup.WithContext(ctx)
	memsize.Pace(running, memsize.Thrifty, func() int64 { return t.server.Gate.Stats().Bytes })
	// Listen first: a second scheduler that was started by mistake must end before it subscribes.
	if err := errors.Join(c.serveAPI(running, group, t, log), c.serveDNS(running, group, t, log)); err != nil {
		group.Go(func() error { return err })
	} else {
		log.Info("job scheduler started", "api", options.API, "dns", c.DNSListen)
		group.Go(func() error { return s.Lead(running, t.lead) })
		group.Go(func() error { return masters.watch(running, t) })
		group.Go(func() error { return c.followDocuments(running, t, file) })
		file.follow(t)
		group.Go(func() error { return t.server.Uploads.Run(running) })
		group.Go(func() error { return t.server.Uploads.Repair(running, &repairs) })
	}
	if err := group.Wait(); ctx.Err() == nil {
		return err
	}
	return nil
}

// followDocuments keeps the teams, the list of schedulers and the cluster's file up to date, if the scheduler has the cluster's key.
func (c *Config) followDocuments(ctx context.Context, t *teams, file fileFollower) error {
	shared := t.documents
	if shared.key == nil {
		return nil
	}
	masters, err := leader.New(shared.signIn(t.login, team.Scheduler))
	if err != nil {
		return err
	}
	defer masters.Close()
	var following sync.WaitGroup
	defer following.Wait()
	client := replica.Client{Masters: masters}
	following.Go(func() { shared.follow(ctx, client, replica.Teams, &shared.teamsCurrent, t.log) })
	if c.followsList() {
		following.Go(func() { shared.follow(ctx, client, replica.Schedulers, &shared.listCurrent, t.log) })
	}
	if file.Follower != nil {
		quiet := slog.New(slog.DiscardHandler) // the same errors are logged for the teams, and an older master refuses this document
		following.Go(func() { shared.follow(ctx, client, replica.ClusterFile, &shared.fileCurrent, quiet) })
	}
	return t.follow(ctx)
}

// warn logs what the configuration leaves unprotected.
func (c *Config) warn(log *slog.Logger) {
	if c.Insecure {
		log.Warn("insecure = true: whoever can reach this scheduler or its network may be able to run jobs")
	}
	if err := ownfolder.CheckSecret("key_file", c.KeyFile); err != nil {
		log.Warn(err.Error())
	}
	for _, t := range c.Teams {
		if err := ownfolder.CheckSecret("secret_file", t.SecretFile); err != nil {
			log.Warn(err.Error(), "team", t.Name)
		}
	}
}

// newServer returns the teams, with the API that will serve them.
func (c *Config) newServer(s *store.Store, shared *documents, log *slog.Logger) (*teams, error) {
	trust, err := c.trust()
	if err != nil {
		return nil, err
	}
	// On loopback, insecure is only for reaching the masters. A request for another host may be from a web page.
	exposed := c.Insecure && !remoteauth.IsLoopback(c.Listen)
	gate := apiserver.NewGate(listener.Requests(maxConnections))
	server := &apiserver.Server{Store: s, Insecure: exposed, Gate: gate, Peers: &http.Transport{
		TLSClientConfig: trust, DialContext: dial,
		TLSHandshakeTimeout: 3 * time.Second, ResponseHeaderTimeout: time.Minute, IdleConnTimeout: 20 * time.Second,
	}}
	server.Metrics = metrics.NewRegistry()
	server.Metrics.MustRegister(measure.Certificate(c.CertFile, c.KeyFile))
	server.Audit = c.openAudit(log)
	server.Uploads = c.openUploads(s, trust, log)
	login := leader.Config{Masters: c.Masters, TLS: trust, Dial: dialMaster}
	if server.Masters, err = leader.New(login); err != nil {
		return nil, err
	}
	if shared.key != nil {
		server.IsListed = func() bool { return len(shared.list().Peers) > 0 }
		server.AwaitsTeams = func() bool { return shared.teamsRevision() == "" && !shared.teamsCurrent.Load() }
	}
	return c.newTeams(server, shared, login, log)
}

// dial returns a connection that is reset when it's closed. Otherwise, it would keep its port for a minute, and a client that has 500
// connections closed each second would leave no ports for other teams.
func dial(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := (&net.Dialer{Timeout: 3 * time.Second}).DialContext(ctx, network, address)
	if tcp, ok := conn.(*net.TCPConn); ok {
		_ = tcp.SetLinger(0) // fails only if the connection is gone
	}
	return conn, err
}

// listen returns a listener that is closed when ctx ends.
func listen(ctx context.Context, address string, log *slog.Logger) (net.Listener, error) {
	l, err := net.Listen("tcp", address)
	if err != nil {
		return nil, fmt.Errorf("%w; is another scheduler running?", err)
	}
	l = listener.Limit(l, maxConnections, log)
	context.AfterFunc(ctx, func() { l.Close() })
	return l, nil
}

func (c *Config) serveAPI(ctx context.Context, group *errgroup.Group, t *teams, log *slog.Logger) error {
	l, err := listen(ctx, c.Listen, log)
	if err != nil {
		return err
	}
	listener.KeepLocalhost(l.Addr(), log, func(port *os.File) error {
		context.AfterFunc(ctx, func() { port.Close() })
		return nil
	})
	if l, err = c.serveTaskDNS(ctx, group, t, l, log); err != nil {
		return err
	}
	if err := t.update(); err != nil {
		return err
	}
	if c.CertFile != "" {
		secure, err := listener.FollowTLS(log, func() (*listener.TLS, error) {
			certificate, err := pemfile.KeyPair(c.CertFile, c.KeyFile)
			return &listener.TLS{Config: &tls.Config{Certificates: []tls.Certificate{certificate}}}, err
		}, c.CertFile, c.KeyFile)
		if err != nil {
			return fmt.Errorf("read cert_file and key_file: %w", err)
		}
		l = secure.Listener(l)
	}
	s, requests := t.server, measure.NewHTTP()
	s.Metrics.MustRegister(requests, measure.Whole(s.Gate))
	handler, err := c.keepAddresses(s.Handler())
	if err != nil {
		return err
	}
	web := server.New(context.WithoutCancel(ctx), requests.Wrap(handler), server.DefaultLimits(), log)
	web.ConnState, web.ConnContext = listener.ConnState, apiserver.ConnContext
	if c.OwnerOnly {
		owner.Protect(web, l, log)
	}
	group.Go(func() error { return errors.Join(web.Serve(l), web.Close()) })
	return nil
}

func (c *Config) serveDNS(ctx context.Context, group *errgroup.Group, t *teams, log *slog.Logger) error {
	if c.DNSListen == "" {
		return nil
	}
	handler := t.publicDNS()
	streams, err := listen(ctx, c.DNSListen, log)
	if err != nil {
		return err
	}
	packets, err := net.ListenPacket("udp", c.DNSListen)
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, func() { packets.Close() })
	group.Go(func() error { return handler.Serve(streams, nil) })
	group.Go(func() error { return handler.Serve(nil, packets) })
	return nil
}

// dialMaster is like dial, but sends TLS records in batches, because volumes are copied through the master.
func dialMaster(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := dial(ctx, network, address)
	if err != nil {
		return nil, err
	}
	return listener.Batching(conn), nil
}
