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
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/discovery"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/marathon"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/metrics"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/scheduler"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/store"
	"github.com/mezzo-cluster/mezzo/internal/server"
	"github.com/mezzo-cluster/mezzo/internal/server/audit"
	"github.com/mezzo-cluster/mezzo/internal/server/listener"
	"github.com/mezzo-cluster/mezzo/internal/server/measure"
	"github.com/mezzo-cluster/mezzo/internal/server/reread"
	"github.com/mezzo-cluster/mezzo/internal/server/signin"
	"github.com/mezzo-cluster/mezzo/internal/sys/ownfolder"
	"github.com/mezzo-cluster/mezzo/internal/sys/ram"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

// maxConnections is for each listener. Clients must not use up the descriptors that the store needs.
const maxConnections = 4000

// quotaShare says what part of the machine's memory a team can fill. With 4 GiB, that's enough for 200,000 instances with a port.
const quotaShare = 8

// Run runs a scheduler until ctx ends. Its tasks keep running.
func Run(ctx context.Context, c *Config, log *slog.Logger) (err error) {
	ram.LimitHeap()
	c.warn(log)
	options, err := c.StoreOptions(log)
	if err != nil {
		return err
	}
	s, err := store.Open(options)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.Close()) }()
	server, err := c.newServer(s, log)
	if err != nil {
		return err
	}
	group, running := errgroup.WithContext(ctx)
	// Listen first: a second scheduler that was started by mistake must end before it subscribes.
	if err := errors.Join(c.serveAPI(running, group, server, log), c.serveDNS(running, group, server, log)); err != nil {
		group.Go(func() error { return err })
	} else {
		log.Info("job scheduler started", "api", options.API, "dns", c.DNSListen)
		group.Go(func() error {
			return s.Lead(running, func(ctx context.Context, commit store.Commit) { lead(ctx, server.Teams, commit) })
		})
	}
	if err := group.Wait(); ctx.Err() == nil {
		return err
	}
	return nil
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

func lead(ctx context.Context, teams []*api.Team, commit store.Commit) {
	var leading sync.WaitGroup
	for _, t := range teams {
		leading.Go(func() { t.Lead(ctx, commit) })
	}
	leading.Wait()
}

func (c *Config) newServer(s *store.Store, log *slog.Logger) (*api.Server, error) {
	trust, err := c.trust()
	if err != nil {
		return nil, err
	}
	// On loopback, insecure is only for reaching the masters. A request for another host may be from a web page.
	exposed := c.Insecure && !signin.IsLoopback(c.Listen)
	server := &api.Server{Store: s, Admins: c.Admins, Insecure: exposed, Gate: api.NewGate(listener.Requests(maxConnections)), Peers: &http.Transport{
		TLSClientConfig: trust, DialContext: dial,
		TLSHandshakeTimeout: 3 * time.Second, ResponseHeaderTimeout: time.Minute, IdleConnTimeout: 20 * time.Second,
	}}
	server.Monitors, server.Metrics = c.Monitors, metrics.NewRegistry()
	server.Audit = audit.NewAuditor(log)
	login := leader.Config{Masters: c.Masters, TLS: trust, Dial: dial}
	if server.Masters, err = leader.New(login); err != nil {
		return nil, err
	}
	for _, t := range c.Teams {
		team, err := t.open(login, s, log.With("team", t.Name))
		if err != nil {
			return nil, fmt.Errorf("team %q: %w", t.Name, err)
		}
		team.Domain = t.Name + "." + strings.TrimSuffix(c.DNSDomain, ".")
		team.WebUI = c.pagesOf(t.Name)
		server.Teams = append(server.Teams, team)
	}
	return server, nil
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

func (t Team) open(login leader.Config, s *store.Store, log *slog.Logger) (*api.Team, error) {
	if t.Principal != "" {
		secret, err := reread.Secret(log, t.SecretFile)
		if err != nil {
			return nil, fmt.Errorf("read secret_file: %w", err)
		}
		login.Principal, login.CurrentSecret = t.Principal, secret.Get
	}
	masters, err := leader.New(login)
	team := &api.Team{
		Team: &scheduler.Team{
			Name: t.Name, Role: t.Role, User: t.User, LocalUser: t.LocalUser, Principal: t.Principal, Masters: masters, Store: s, Log: log,
			Quota: ram.Usable() / quotaShare,
		},
		Members: t.Members, Balancers: t.Balancers, Directory: &discovery.Directory{Store: s, Team: t.Name},
	}
	apps := marathon.New(team.Team)
	team.Routes.Handle("/v2/", apps)
	team.Routes.Handle("GET /ping", apps)
	return team, err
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

func (c *Config) serveAPI(ctx context.Context, group *errgroup.Group, s *api.Server, log *slog.Logger) error {
	l, err := listen(ctx, c.Listen, log)
	if err != nil {
		return err
	}
	listener.KeepLocalhost(l.Addr(), log, func(port *os.File) error {
		context.AfterFunc(ctx, func() { port.Close() })
		return nil
	})
	if l, err = c.serveTaskDNS(ctx, group, s, l, log); err != nil {
		return err
	}
	if c.CertFile != "" {
		secure, err := listener.FollowTLS(log, func() (*listener.TLS, error) {
			certificate, err := tls.LoadX509KeyPair(c.CertFile, c.KeyFile)
			return &listener.TLS{Config: &tls.Config{Certificates: []tls.Certificate{certificate}}}, err
		}, c.CertFile, c.KeyFile)
		if err != nil {
			return fmt.Errorf("read cert_file and key_file: %w", err)
		}
		l = secure.Listener(l)
	}
	requests := measure.NewHTTP()
	s.Metrics.MustRegister(requests, measure.Whole(s.Gate))
	web := server.New(context.WithoutCancel(ctx), requests.Wrap(s.Handler()), server.DefaultLimits(), log)
	web.ConnState = listener.ConnState
	group.Go(func() error { return errors.Join(web.Serve(l), web.Close()) })
	return nil
}

func (c *Config) serveDNS(ctx context.Context, group *errgroup.Group, s *api.Server, log *slog.Logger) error {
	if c.DNSListen == "" {
		return nil
	}
	handler := c.publicDNS(s)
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
