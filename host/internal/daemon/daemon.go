package daemon

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/inventory"
	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/api/web"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/host/internal/auth/tlsconfig"
	"github.com/mezzo-cluster/mezzo/host/internal/config"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin/admin"
	pluginauthorizer "github.com/mezzo-cluster/mezzo/host/internal/plugin/authorizer"
	"github.com/mezzo-cluster/mezzo/internal/cluster/follower"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/internal/server/listener"
	"github.com/mezzo-cluster/mezzo/internal/sys/kernel"
	"github.com/mezzo-cluster/mezzo/internal/sys/memsize"
	"github.com/mezzo-cluster/mezzo/sdk/proto/kind"
)

// Options are the options of a daemon.
type Options struct {
	Settings *config.Settings
	// Path is the path of the configuration. The daemon reads it again to reload plugins.
	Path string
	// Stderr gets the log.
	Stderr io.Writer
	// Follower is nil unless the daemon follows the cluster's file.
	Follower *follower.Follower
	// ClientRoutes returns more routes for a master, whose handlers are clients of its API. It may be nil, and so may logins.
	ClientRoutes func(api func() http.Handler, ui web.Config, logins *auth.Shared) []endpoint.Route

	observers
	// Local is set if the daemon is a part of `mezzo local`. Its plugins need no checksums, its tasks end with the agent, and on
	// loopback it serves only its owner.
	Local bool
	// documents is the daemon's copy of the shared documents. A master and an agent in one process share the master's.
	documents *replica.Replica
	// reload and leave are what a Windows service has in place of SIGHUP and SIGUSR1.
	reload, leave chan os.Signal
}

// shortName returns a short name for a path, for sockets, whose paths have a maximum length.
func shortName(path string) string {
	sum := sha256.Sum256([]byte(path))
	return hex.EncodeToString(sum[:6])
}

// errStopped means that a daemon was stopped before it had finished starting.
var errStopped = errors.New("stopped during start")

// unlessStopped returns err, or nil for errStopped.
func (o Options) unlessStopped(err error) error {
	if errors.Is(err, errStopped) {
		o.Log.Info(errStopped.Error())
		return nil
	}
	return err
}

// startPlugins starts the plugins of the kinds in p.
func startPlugins(ctx context.Context, o Options, p pluginSettings) (*plugin.Host, error) {
	specs, err := admin.Specs(o.Settings, p.dir, p.kinds...)
	if err != nil {
		return nil, err
	}
	h := plugin.New(plugin.Options{
		RuntimeDir: p.sockets, DataDir: filepath.Join(p.dataDir, "plugins"), RequireChecksum: !o.Local, Logger: o.Log,
		UsersDir: filepath.Dir(p.sockets), Cgroup: "mezzo/" + filepath.Base(p.sockets), Seed: uint64(time.Now().UnixNano()),
		Documents: o.documents, OnTrial: o.Follower.Trying,
	})
	mode := plugin.Strict
	if p.recovering && !o.Follower.Trying() { // a revision whose plugins don't start has failed
		mode = plugin.Degraded
	}
	err = h.Start(ctx, append(specs, p.builtIn...), mode)
	switch {
	case errors.Is(err, plugin.ErrInUse):
		return nil, fmt.Errorf("%s is in use: %w", p.dataDir, err)
	case err != nil && ctx.Err() != nil:
		return nil, errStopped
	}
	if err != nil {
		return nil, err
	}
	return h, nil
}

// stopPlugins stops the plugins. It removes the folder for sockets if no other daemon uses it.
func stopPlugins(h *plugin.Host) {
	h.Stop()
	_ = os.Remove(runtimeRoot())
}

type pluginSettings struct {
	kinds []string
	// builtIn are the plugins that need no block.
	builtIn []plugin.Spec
	// dir is the folder with the programs, dataDir the one for the plugins' data, and sockets the one for their
	// sockets. The name of sockets is also that of the parent cgroup of the plugins' cgroups. It must differ from the
	// agent's, because isolators remove unknown cgroups there.
	dir, dataDir, sockets string
	// recovering is set if the daemon has state to recover. It then starts even if a plugin fails.
	recovering bool
}

// control returns the access control that uses the authorizer plugin. Without one, it logs a warning.
func control(h *plugin.Host, o Options) *auth.Control {
	if plugins := h.Of("authorizer"); len(plugins) > 0 {
		client := pluginauthorizer.New(plugins[0])
		c := auth.NewControl(client)
		client.Disconnected, c.IsOPA = c.Disconnected, client.IsOPA
		return c
	}
	o.Log.Warn("no authorizer configured: everybody may do and see everything")
	return auth.NewControl(nil)
}

// begin prepares the process, opens the log and the copy of the shared documents in dataDir, and logs the warnings about the
// configuration. After it has succeeded, call end.
func (o *Options) begin(ctx context.Context, dataDir string) (err error) {
	if o.documents, err = replica.Open(DocumentDir(dataDir)); err != nil {
		return err
	}
	if err := o.observe(ctx); err != nil {
		return err
	}
	memsize.LimitHeap()
	for _, w := range o.Settings.Warnings {
		o.Log.Warn(w)
	}
	listener.WarnOfFewFiles(o.Log)
	return nil
}

// RunMaster runs a master until ctx ends or it fails.
func RunMaster(ctx context.Context, o Options) (err error) {
	hangups := hangupSignal()
	if err := o.begin(ctx, o.Settings.Master.DataDir); err != nil {
		return err
	}
	defer func() { o.end(err) }()
	conf := o.Settings.Master
	if err := secure(ctx, tlsconfig.OfMaster(conf), o.Log); err != nil {
		return err
	}
	if err := MakeDataDir(conf.DataDir); err != nil {
		return err
	}
	h, err := startPlugins(ctx, o, pluginSettings{
		kinds: kind.OfMaster(), dir: conf.PluginDir, dataDir: conf.DataDir, recovering: hasRegistry(conf.DataDir),
		sockets: masterSockets(conf.DataDir),
	})
	if err != nil {
		return o.unlessStopped(err)
	}
	defer stopPlugins(h)
	m, err := newMaster(o, h)
	if err != nil {
		return err
	}
	memsize.Pace(ctx, memsize.Generous, func() int64 { return m.gate.Stats().Bytes })
	reloadOnHangup(ctx, hangups, o, h, conf.PluginDir, kind.OfMaster())
	return m.run(ctx)
}

// LoadAgent reads a configuration that has an agent block, and returns the options for RunAgent.
func LoadAgent(path string, stderr io.Writer) (Options, error) {
	settings, err := config.Load(path)
	if err == nil && settings.Agent == nil {
		err = fmt.Errorf("%s has no agent block", path)
	}
	return Options{Settings: settings, Path: path, Stderr: stderr}, err
}

// RunAgent runs an agent until ctx ends or it fails. Its containers keep running. The process must exit afterward, because
// work_dir may still be locked.
func RunAgent(ctx context.Context, o Options) (err error) {
	hangups := cmp.Or(o.reload, hangupSignal())
	if err := o.begin(ctx, o.Settings.Agent.WorkDir); err != nil {
		return err
	}
	defer func() { o.end(err) }()
	kernel.Reserve()
	kernel.CalmMonitor()
	defer memsize.ReturnWhenIdle()()
	if err := secure(ctx, tlsconfig.OfAgent(o.Settings.Agent), o.Log); err != nil {
		return err
	}
	if !o.Local {
		inventory.WarnOfLowLimits(os.DirFS("/proc/sys"), o.Log)
		inventory.WarnOfCoreHandler(os.DirFS("/proc/sys"), o.Log)
	}
	a, err := openAgent(o)
	if err != nil {
		return err
	}
	memsize.Pace(ctx, memsize.Bursty, func() int64 { return a.gate.Stats().Bytes })
	h, err := startPlugins(ctx, o, a.pluginSettings(kind.OfAgent()))
	if err != nil {
		return errors.Join(o.unlessStopped(err), a.close())
	}
	defer func() {
		stopPlugins(h)
		err = errors.Join(err, a.closeForExit())
	}()
	reloadOnHangup(ctx, hangups, o, h, a.conf.PluginDir, kind.OfAgent())
	if o.Local {
		return o.unlessStopped(a.run(ctx, h, endTasks))
	}
	return o.unlessStopped(a.run(ctx, h, leaveContainers))
}

// RunLocal runs a master and an agent in this process until ctx ends or one of them fails. They share their plugins. At
// the end, all tasks are killed.
func RunLocal(ctx context.Context, o Options) (err error) {
	o.Local = true
	hangups := hangupSignal()
	if err := o.begin(ctx, o.Settings.Master.DataDir); err != nil {
		return err
	}
	defer func() { o.end(err) }()
	kernel.Reserve()
	if err := errors.Join(secure(ctx, tlsconfig.OfMaster(o.Settings.Master), o.Log), secure(ctx, tlsconfig.OfAgent(o.Settings.Agent), o.Log)); err != nil {
		return err
	}
	if err := MakeDataDir(o.Settings.Master.DataDir); err != nil {
		return err
	}
	a, err := openAgent(o)
	if err != nil {
		return err
	}
	p := a.pluginSettings(kind.Names())
	p.recovering = p.recovering || hasRegistry(o.Settings.Master.DataDir)
	h, err := startPlugins(ctx, o, p)
	if err != nil {
		return errors.Join(o.unlessStopped(err), a.close())
	}
	defer stopPlugins(h)
	reloadOnHangup(ctx, hangups, o, h, a.conf.PluginDir, kind.Names())
	m, err := newMaster(o, h)
	if err != nil {
		return errors.Join(err, a.close())
	}
	memsize.Pace(ctx, memsize.Thrifty, func() int64 { return m.gate.Stats().Bytes + a.gate.Stats().Bytes })
	a.besideMaster = true
	if len(a.conf.Masters) == 0 {
		a.local = m.agents
	}
	return runBoth(ctx, m, a, h)
}

// runBoth runs a master and an agent. The agent ends first, so that it can report how its tasks ended.
func runBoth(ctx context.Context, m *masterDaemon, a *agentDaemon, h *plugin.Host) error {
	agentCtx, stopAgent := context.WithCancel(ctx)
	defer stopAgent()
	masterCtx, stopMaster := context.WithCancel(context.WithoutCancel(ctx))
	defer stopMaster()
	master := make(chan error, 1)
	go func() {
		err := m.run(masterCtx)
		stopAgent()
		master <- err
	}()
	err := a.run(agentCtx, h, endTasks)
	stopMaster()
	return errors.Join(err, <-master)
}

// problems returns a function that returns why a daemon is unhealthy.
func problems(h *plugin.Host, more ...func() []string) func() []string {
	return func() []string {
		all := h.Problems()
		for _, f := range more {
			all = append(all, f()...)
		}
		return all
	}
}
