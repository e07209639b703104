package daemon

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/signal"
	"path/filepath"
	"runtime"
	"sync/atomic"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/adhoc"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/launcher"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/durable"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/fetcher"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/inventory"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/persistent"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/provider"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/record"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/runstore"
	"github.com/mezzo-cluster/mezzo/host/internal/api"
	"github.com/mezzo-cluster/mezzo/host/internal/api/agentapi"
	"github.com/mezzo-cluster/mezzo/host/internal/api/metrics"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/host/internal/auth/tlsconfig"
	"github.com/mezzo-cluster/mezzo/host/internal/config"
	"github.com/mezzo-cluster/mezzo/host/internal/link"
	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/host/internal/loop/effect"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin"
	pluginhook "github.com/mezzo-cluster/mezzo/host/internal/plugin/hook"
	"github.com/mezzo-cluster/mezzo/host/internal/telemetry"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
	"github.com/mezzo-cluster/mezzo/internal/server/listener"
	"github.com/mezzo-cluster/mezzo/internal/server/owner"
	"github.com/mezzo-cluster/mezzo/internal/sys/ownfolder"
	"github.com/mezzo-cluster/mezzo/internal/version"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// agentLoop drives the agent's machine.
type agentLoop = effect.Loop[agent.Event, agent.Effect, agent.State]

// agentDaemon is a running agent.
type agentDaemon struct {
	Options
	conf    *config.Agent
	started time.Time
	plugins *plugin.Host
	control *auth.Control
	tracer  *telemetry.Tracer // nil if tracing is off
	hooks   pluginhook.Chain
	outbox  *pluginhook.Outbox // messages to the master while they wait for the hooks

	inventory *inventory.Inventory
	durable   *durable.Store
	providers *provider.Manager
	folders   *persistent.Store
	runs      *runstore.Store
	boot      string
	contents  record.Contents // only until the agent has recovered
	unread    int
	// hadContainers is true if the previous agent has recorded any.
	hadContainers bool

	authenticator auth.Authenticator // that of the API

	listener   net.Listener
	ports      *listener.Ports
	welcome    atomic.Pointer[linkv1.Welcome] // the last master's
	advertised string
	source     atomic.Value // the netip.Addr from which the agent has last connected to a master
	refused    atomic.Bool  // see join.Agent.Refused
	containers containerizer.Containerizer
	dropCache  func() // deletes the cached downloads
	launched   *adhoc.Table
	loop       *agentLoop
	timers     *effect.Timers[agent.TimerID]
	client     *link.Client
	local      string // the address for agents of the master in this process; empty if the agent doesn't use it
	web        *api.Server
	executors  executorService
	handler    http.Handler // the API
	feed       agentapi.Feed
	quota      *agent.Quota
	gate       *admit.Gate
	measured   *metrics.HTTP
	fetches    fetcher.Counts
	imageStore launcher.ImageCounts

	// recovered is loop for readers in other goroutines. It is nil until the agent has recovered. Then ready is closed.
	recovered atomic.Pointer[agentLoop]
	ready     chan struct{}
	exited    chan agent.Exit
	failed    chan error
	last      bool // no other agent will continue its work
	leftOpen  bool // closeState has left the stores open
	// besideMaster is set if a master in this process fills the copy of the documents.
	besideMaster bool
}

// ending is what happens to the agent's containers when the agent stops.
type ending bool

const (
	leaveContainers ending = false
	endTasks        ending = true
)

// openAgent opens the agent's stores and reads the state of the previous agent. run closes the stores.
func openAgent(o Options) (_ *agentDaemon, err error) {
	a := &agentDaemon{
		Options: o, conf: o.Settings.Agent, started: time.Now().UTC(), measured: metrics.NewHTTP(), ready: make(chan struct{}),
		gate:   newGate(listener.ExecutorConnections()),
		exited: make(chan agent.Exit, 1), failed: make(chan error, 1), quota: agent.NewQuota(int(o.Settings.Agent.MaxPrincipalMemory)),
	}
	a.Log = o.Log.With("daemon", "agent")
	a.tracer, a.measured.Answered = o.newTracer("mezzo-agent", a.conf.Hostname), a.logRequest
	if err = ownfolder.Make("work_dir", a.conf.WorkDir, 0o755); err != nil {
		return nil, err
	}
	if a.durable, err = durable.Open(a.conf.WorkDir); err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, a.close())
		}
	}()
	a.leave = cmp.Or(a.leave, make(chan os.Signal, 1))
	notifyLeave(a.leave) // now, because a request during the recovery would be lost otherwise
	if a.boot, err = runstore.BootID(); err != nil {
		return nil, err
	}
	if err = plugin.MakeShared(a.runtimeDir()); err != nil { // now, because the run store copies records from there to work_dir
		return nil, fmt.Errorf("check runtime_dir: %w", err)
	}
	var found runstore.Recovered
	a.runs, found, err = runstore.Open(filepath.Join(a.conf.WorkDir, "run"), runstore.Options{
		Instance: a.durable.Instance(), Boot: a.boot, Strict: a.conf.Strict, Log: a.Log, Spare: a.spareFolder(),
	})
	if err != nil {
		return nil, err
	}
	contents, errs := record.Read(found.Values)
	if a.conf.Strict && !found.Rebooted && len(errs) > 0 {
		return nil, fmt.Errorf("recover from %s: %w (set strict = false to ignore unreadable state)", a.conf.WorkDir, errors.Join(errs...))
	}
	for _, e := range append(found.Errors, errs...) {
		a.Log.Warn("ignored unreadable part of the saved state", "error", e)
		a.unread++
	}
	a.contents, a.hadContainers = contents, len(contents.Checkpoints) > 0
	return a, nil
}

// pluginSettings returns the settings for the agent's plugins.
func (a *agentDaemon) pluginSettings(kinds []string) pluginSettings {
	return pluginSettings{
		kinds: kinds, dir: a.conf.PluginDir, dataDir: a.conf.WorkDir,
		recovering: a.hadContainers, builtIn: a.builtInPlugins(),
		sockets: filepath.Join(a.runtimeDir(), a.durable.Instance()+".plugins"),
	}
}

// masters returns the addresses of the masters' HTTP APIs: those that the agent has learned of, and those in its configuration.
func (a *agentDaemon) masters() []string {
	if len(a.conf.Masters) > 0 {
		return a.learnedMasters().Before(a.conf.Masters)
	}
	return []string{a.Settings.Master.ClientAddress()}
}

func (a *agentDaemon) runtimeDir() string {
	if a.conf.RuntimeDir != "" {
		return a.conf.RuntimeDir
	}
	if runtime.GOOS == "windows" { // other users can make folders in the one for temporary files
		return filepath.Join(a.conf.WorkDir, "runtime")
	}
	return runtimeRoot()
}

// run recovers, serves until ctx ends or something fails, and closes everything.
func (a *agentDaemon) run(ctx context.Context, h *plugin.Host, end ending) (err error) {
	defer func() { err = errors.Join(err, a.close()) }()
	a.plugins, a.last = h, end == endTasks
	if err := a.join(ctx); err != nil {
		return a.unlessStopped(err)
	}
	a.control = control(h, a.Options)
	name, _ := inventory.Hostname(a.conf.Hostname) // if it fails, so does the agent's start
	a.control.Daemon = "agent " + name
	a.providers, err = provider.Open(provider.Config{
		Agent: a, WorkDir: a.conf.WorkDir, ConfigDir: a.conf.ResourceProviderConfigDir, Disks: a.disksOf, Log: a.Log,
		Vacate: func(ctx context.Context, disk string) error { return a.folders.Vacate(ctx, disk) }, // providers start after recovery
	})
	if err != nil {
		return err
	}
	defer a.providers.Close()
	if a.Local {
		undo, err := owner.AdmitTasks(a.durable.Instance())
		if err != nil {
			return fmt.Errorf("admit the cluster's tasks to its ports: %w", err)
		}
		defer undo()
	}
	if err := a.listen(); err != nil {
		return err
	}
	watching, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()
	go a.control.Run(watching, nil)
	machine, err := a.recover(ctx)
	if err != nil {
		return err
	}
	if err := a.drive(watching, machine); err != nil {
		return err
	}
	go a.sweepSockets(watching)
	a.Log.Info("agent started", "http", a.listener.Addr().String(), "version", version.Mezzo(), "instance", a.durable.Instance(),
		"work_dir", a.conf.WorkDir, "masters", a.masters())
	return a.wait(ctx, end)
}

// listen starts the HTTP server. Until the agent has recovered, requests about its state get status 503.
func (a *agentDaemon) listen() (err error) {
	if a.listener, err = listener.Listen(a.conf.Listen, "the agent's HTTP API"); err != nil {
		return err
	}
	if a.ports, err = listener.NewPorts(a.Log); err != nil {
		return err
	}
	if err := a.ports.KeepOwn(a.listener); err != nil {
		return err
	}
	a.advertised = advertised(a.conf.Advertise, a.listener)
	if err := a.listenForExecutors(); err != nil {
		return err
	}
	mux, err := a.routes()
	if err != nil {
		return err
	}
	a.handler = mux
	a.web, err = a.serveHTTP(a.listener, a.measured.Wrap(mux), tlsconfig.OfAgent(a.conf), listener.HTTPConnections())
	return err
}

// wait returns when the agent has to end.
func (a *agentDaemon) wait(ctx context.Context, end ending) error {
	done := ctx.Done()
	for {
		select {
		case <-done:
			if end == leaveContainers {
				a.Log.Info("agent stopping; containers keep running")
				return nil
			}
			done = nil
			a.loop.Post(agent.Shutdown{Reason: "the cluster is being stopped"})
		case <-a.leave:
			a.loop.Post(agent.Shutdown{Reason: "asked to leave the cluster"})
		case e := <-a.exited:
			a.last = true
			a.flush()
			return errors.Join(a.endLaunched(ctx), a.ended(e))
		case err := <-a.web.Failed:
			return err
		case err := <-a.failed:
			return err
		}
	}
}

// flush waits until the master has received the last messages: the final updates of the tasks, and that the agent
// leaves.
func (a *agentDaemon) flush() {
	a.outbox.Flush()
	ctx, cancel := context.WithTimeout(context.Background(), drainTime)
	defer cancel()
	a.client.Finish(ctx)
}

func (a *agentDaemon) ended(e agent.Exit) error {
	if e.Failed {
		return errors.New(e.Reason)
	}
	a.Log.Info("agent left the cluster", "reason", e.Reason)
	return nil
}

// close closes everything in reverse order. Containers keep running.
func (a *agentDaemon) close() error {
	signal.Stop(a.leave)
	if a.web != nil {
		a.web.Stop()
	} else if a.listener != nil {
		_ = a.listener.Close()
	}
	a.closeSockets()
	if a.ports != nil {
		a.ports.Close()
	}
	if a.timers != nil {
		a.timers.Stop()
	}
	return a.closeState()
}

// closePatience is how long an agent that stops waits for its containerizer.
const closePatience = 500 * time.Millisecond

// closeState closes the containerizer and then the stores. It leaves slow work to the next agent, as a crash would: deleting a task's files
// can take a very long time, and nobody is served until that agent has started. In that case, the stores stay open until
// closeForExit, because the containerizer still uses them.
func (a *agentDaemon) closeState() error {
	if a.containers == nil {
		return a.closeStores()
	}
	closed := make(chan error, 1)
	go func() { closed <- a.containers.Close() }()
	var late <-chan time.Time
	if !a.last {
		late = time.After(closePatience)
	}
	select {
	case err := <-closed:
		return errors.Join(err, a.closeStores())
	case <-late:
		a.Log.Info("containers still being cleaned up; the next agent will continue")
		a.leftOpen = true
		return nil
	}
}

// closeForExit closes the stores if closeState has left them open. The next agent can then start as soon as this process begins to exit,
// even if the containerizer is waiting for a folder that a task keeps locked.
func (a *agentDaemon) closeForExit() error {
	if !a.leftOpen {
		return nil
	}
	defer a.durable.CloseForExit()
	return a.runs.Close()
}

func (a *agentDaemon) closeStores() (err error) {
	if a.runs != nil {
		err = a.runs.Close()
	}
	// This removes only empty folders. The next agent needs the others.
	_ = os.Remove(filepath.Join(a.runtimeDir(), a.durable.Instance()))
	_ = os.Remove(runtimeRoot())
	return errors.Join(err, a.durable.Close())
}

// State returns the published state for the API. It is nil until the agent has recovered.
func (a *agentDaemon) State() *agent.State {
	if l := a.recovered.Load(); l != nil {
		return l.State()
	}
	return nil
}

// Usage returns the usage of containers for the API.
func (a *agentDaemon) Usage(ctx context.Context, ids []string) (map[string]isolator.Usage, error) {
	return a.containers.Usage(ctx, ids)
}

// Status returns what containers are doing for the API.
func (a *agentDaemon) Status(ctx context.Context, ids []string) (map[string]containerizer.Status, error) {
	return a.containers.Status(ctx, ids)
}

// PruneImages removes unused images for the API.
func (a *agentDaemon) PruneImages(keep []string) (able bool, err error) {
	l, ok := a.containers.(interface{ PruneImages([]string) (bool, error) })
	if !ok {
		return false, nil
	}
	return l.PruneImages(keep)
}

// spareFolder returns where the run store continues while work_dir is full. It's never in the folder for temporary files, where other users
// could put records.
func (a *agentDaemon) spareFolder() string {
	if a.conf.RuntimeDir == "" && (runtime.GOOS != "linux" || !isRoot()) {
		return ""
	}
	return filepath.Join(a.runtimeDir(), a.durable.Instance()+".run")
}
