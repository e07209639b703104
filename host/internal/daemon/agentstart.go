package daemon

import (
	"cmp"
	"context"
	cryptorand "crypto/rand"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/launcher"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/fetcher"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/inventory"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/record"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/worker"
	"github.com/mezzo-cluster/mezzo/host/internal/config"
	"github.com/mezzo-cluster/mezzo/host/internal/link"
	"github.com/mezzo-cluster/mezzo/host/internal/link/transport"
	"github.com/mezzo-cluster/mezzo/host/internal/loop/effect"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin"
	pluginhook "github.com/mezzo-cluster/mezzo/host/internal/plugin/hook"
	pluginisolator "github.com/mezzo-cluster/mezzo/host/internal/plugin/isolator"
	"github.com/mezzo-cluster/mezzo/host/internal/task/runas"
	"github.com/mezzo-cluster/mezzo/internal/server/audit"
	"github.com/mezzo-cluster/mezzo/internal/sys/memory"
	"github.com/mezzo-cluster/mezzo/internal/version"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
	"github.com/mezzo-cluster/mezzo/sdk/logger"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/nss"
	"github.com/mezzo-cluster/mezzo/sdk/proto/kind"
)

// recover recovers the containers of the previous agent and creates the state machine.
func (a *agentDaemon) recover(ctx context.Context) (*agent.Agent, error) {
	began := time.Now()
	a.inventory = &inventory.Inventory{Conf: a.conf, Store: a.durable, Log: a.Log, Recovering: a.hadContainers, Post: a.Post}
	if err := a.inventory.OpenIsolators(ctx, slices.DeleteFunc(a.plugins.Of(kind.Isolator), isBuiltIn)); err != nil {
		return nil, err
	}
	a.hooks = pluginhook.New(a.plugins.Of(kind.Hook))
	a.outbox = pluginhook.NewOutbox(a.hooks, a.Log)
	if err := a.inventory.AskHooks(ctx, a.hooks); err != nil {
		return nil, err
	}
	conf, err := a.machineConfig()
	if err != nil {
		return nil, err
	}
	if err := a.inventory.SaveIsolators(); err != nil {
		return nil, err
	}
	if err := a.openFolders(conf.Resources); err != nil {
		return nil, err
	}
	if a.containers, err = a.newContainerizer(); err != nil {
		return nil, err
	}
	var checkpoints []containerizer.Checkpoint
	for _, id := range slices.Sorted(maps.Keys(a.contents.Checkpoints)) {
		checkpoints = append(checkpoints, containerizer.Checkpoint{ID: id, Record: a.contents.Checkpoints[id]})
	}
	found, err := a.containers.Recover(ctx, checkpoints)
	if err != nil && ctx.Err() != nil {
		return nil, errStopped
	}
	if err != nil {
		return nil, fmt.Errorf("recover containers: %w", err)
	}
	a.resumeDeletions(ctx)
	found = a.recoverLaunched(ctx, found)
	machine, err := a.newMachine(conf, found, began)
	if err != nil {
		return nil, err
	}
	// The state machine would kill these containers, too, but only after isolators have recovered; see launcher.Config.Recovered.
	for _, c := range found {
		if !machine.Keeps(c.ID) {
			_ = a.containers.Kill(ctx, c.ID, syscall.SIGKILL) // fails only if the container is gone
		}
	}
	return machine, nil
}

// newMachine creates the state machine from the records and from the containers that were found. began is when the recovery began.
func (a *agentDaemon) newMachine(conf agent.Config, found []containerizer.Recovered, began time.Time) (*agent.Agent, error) {
	saved := a.durable.Agent()
	rec := agent.Recovered{
		AgentID: saved.ID, Reserved: saved.Reserved, Operations: saved.Operations, Contents: a.contents, Containers: found,
		Errors: a.unread, Took: time.Since(began),
	}
	if a.conf.Strict {
		if err := rec.Validate(); err != nil {
			return nil, fmt.Errorf("recover from %s: %w (set strict = false to ignore it)", a.conf.WorkDir, err)
		}
	}
	if len(found) > 0 {
		a.Log.Info("containers recovered", "containers", len(found), "seconds", time.Since(began).Seconds())
	}
	a.contents = record.Contents{} // otherwise the records would stay in memory after their tasks are gone
	return agent.New(conf, rec, effect.Now()), nil
}

// newContainerizer returns the containerizer for the configured launcher.
func (a *agentDaemon) newContainerizer() (containerizer.Containerizer, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, fmt.Errorf("find mezzo-init: %w", err)
	}
	c := launcher.Config{
		Instance: a.durable.Instance(), RuntimeDir: a.runtimeDir(), InitPath: config.Program(filepath.Dir(self), "mezzo-init"),
		FetchPath: config.Program(filepath.Dir(self), "mezzo-fetch"), Fetches: &a.fetches, Fetcher: fetcher.Config{
			StallTimeout: a.conf.FetcherStallTimeout, MaxBytes: a.conf.FetcherMaxSize, MaxFiles: a.conf.FetcherMaxFiles,
			GuardDisk:      a.conf.FetcherIsolation,
			FrameworksHome: a.conf.FrameworksHome, Programs: a.conf.FetcherPrograms, SpareMemory: memory.Limit(a.conf.FetcherSpareMemory),
			CAFile: cmp.Or(a.conf.TLS, &config.TLS{}).CAFile,
		},
		FetchTimeout: a.conf.FetcherTimeout, IsolateFetching: a.conf.FetcherIsolation,
		Rotation:    isolator.Rotation{Size: uint64(a.conf.MaxOutputSize), Files: uint32(a.conf.MaxOutputFiles)}, //nolint:gosec // they're checked
		CacheFolder: filepath.Join(a.conf.WorkDir, "fetch"), CacheSize: a.conf.FetcherCacheSize,
		Sandboxes: filepath.Join(a.conf.WorkDir, agent.SandboxFolder), WorkDir: a.conf.WorkDir, CreatePaths: a.conf.HostPathVolumeForceCreation,
		SandboxInRoot:  a.conf.SandboxDirectory,
		AllowedDevices: a.conf.AllowedDevices, IgnoreRuntime: a.conf.Images.DockerIgnoreRuntime,
		Persistent: a.folders, VolumeGID: uint32(a.conf.VolumeGID), //nolint:gosec // it has 31 bits
		SwitchUser: a.conf.SwitchUser, Reserved: a.plugins.RunsAs, MaxVolumes: a.conf.MaxVolumes,
		Isolators: a.inventory.Isolators(), Volumes: a.volumePlugins(), ChownVolumes: a.conf.DockerVolumeChown, Store: a.runs.Containers(), LaunchTimeout: a.conf.LaunchTimeout, Logger: a.Log,
		PrivateVolumes: a.keepsVolumesPrivate, Ports: a.ports.Out, Privileges: a.privileges(), Images: a.images(), ImageCounts: &a.imageStore, Recovered: a.ready, Budget: a.quota,
		MachineFault: a.fitness().Fault, Masters: a.masters(), OffersPort53: offersPort53(a.conf), Tokens: a.identityToken,
		Agent: containerizer.AgentInfo{
			Endpoint: a.advertised, RecoveryTimeout: a.conf.RecoveryTimeout, SubscriptionBackoffMax: a.conf.ExecutorReregistrationTimeout,
			Executor: variables(a.conf.ExecutorEnvironmentVariables),
		},
	}
	library := filepath.Join(filepath.Dir(self), "libmesos.so")
	if _, err := os.Stat(library); err == nil {
		c.Agent.Library = library
	}
	a.addPlugins(&c)
	l, err := newLauncher(a.conf.Launcher, c)
	if err != nil {
		return nil, err
	}
	a.folders.Vacate, a.dropCache = l.Vacate, l.DropCache
	return l, nil
}

// privileges returns what tasks may do.
func (a *agentDaemon) privileges() launcher.Privileges {
	return launcher.Privileges{
		Effective: a.conf.EffectiveCapabilities, Bounding: a.conf.BoundingCapabilities,
		SeccompDir: a.conf.SeccompConfigDir, SeccompProfile: a.conf.SeccompProfileName, NoNewPrivs: a.conf.NoNewPrivs,
		ShmSize: uint64(a.conf.DefaultContainerShmSize), ShareIPC: !a.conf.DisallowSharingAgentIPCNamespace, //nolint:gosec // never negative
		SharePID:        !a.conf.DisallowSharingAgentPIDNamespace,
		FewCapabilities: !a.conf.DockerCapabilities, ReserveLowPorts: !a.conf.UnprivilegedLowPorts, HideSyslog: a.conf.HideSyslog,
		PrivateFiles: a.conf.PrivateFiles, SeccompWithoutImage: a.conf.SeccompWithoutImage,
		UserNamespaces: a.conf.UserNamespaces, FirstID: uint32(a.conf.UserNamespaceFirstID), //nolint:gosec // it has 31 bits
	}
}

// images returns the settings of container images.
func (a *agentDaemon) images() *isolator.ImageSettings {
	i := a.conf.Images
	s := &isolator.ImageSettings{
		Folder: filepath.Join(a.conf.WorkDir, "images"), Backend: i.Backend, Fsync: i.Fsync, DiskHeadroom: i.DiskHeadroom, Keep: i.Keep,
		WindowsVersion: inventory.OSVersion(), Registry: i.Registry, AppcPrefix: i.AppcPrefix, Mirrors: i.Mirrors, InsecureRegistries: i.InsecureRegistries,
		DockerConfig: []byte(i.DockerConfig), CertsDir: i.CertsDir, DownloadAttempts: i.DownloadAttempts,
		StallTimeout: a.conf.FetcherStallTimeout, MaxSize: i.MaxSize, MaxFiles: int64(i.MaxFiles),
		ClusterCAFile: cmp.Or(a.conf.TLS, &config.TLS{}).CAFile,
	}
	for registry, hosts := range i.AllowedRedirects {
		s.AllowedRedirects = append(s.AllowedRedirects, isolator.ImageRedirects{Registry: registry, Hosts: hosts})
	}
	return s
}

func variables(m map[string]string) []containerizer.Variable {
	var out []containerizer.Variable
	for _, name := range slices.Sorted(maps.Keys(m)) {
		out = append(out, containerizer.Variable{Name: name, Value: m[name]})
	}
	return out
}

// machineConfig returns the configuration of the state machine.
func (a *agentDaemon) machineConfig() (agent.Config, error) {
	total, err := a.inventory.Total()
	if err != nil {
		return agent.Config{}, err
	}
	info, ip, err := a.agentInfo()
	if err != nil {
		return agent.Config{}, err
	}
	if err := a.inventory.Compatible(info, total); err != nil {
		return agent.Config{}, err
	}
	random := newRandom()
	own, err := taskUser(a.conf.SwitchUser)
	if err != nil {
		return agent.Config{}, err
	}
	container, err := a.conf.DefaultContainer()
	if err == nil {
		err = agent.CheckDefaultContainer(container)
	}
	if err != nil {
		return agent.Config{}, fmt.Errorf("default_container_info: %w", err)
	}
	return agent.Config{
		DefaultContainer: container, Info: info, Resources: total, Capabilities: agentCapabilities, Version: version.Mezzo(), Instance: a.durable.Instance(),
		Boot: a.boot, Address: a.advertised, IP: a.likelyIP(ip), WorkDir: a.conf.WorkDir, Random: random, TaskUser: own,
		AuthorizeTasks: a.control.Enabled(), ShutdownGrace: orNone(a.conf.ExecutorShutdownGracePeriod), GCDelay: orNone(a.conf.GCDelay),
		GCDiskHeadroom: a.conf.GCDiskHeadroom,
		KillGrace:      a.conf.KillGracePeriod,
		Quota:          a.quota,
		ReadRecord:     a.runs.Get,
		Contributed:    a.inventory.ContributedAttributes(),
		MaxSandboxes:   a.conf.MaxSandboxes, ExecutorSocket: a.executors.socket, Isolators: len(a.inventory.Isolators()),
		RegistrationTimeout: a.conf.ExecutorRegistrationTimeout, ReregistrationTimeout: orNone(a.conf.ExecutorReregistrationTimeout),
	}, nil
}

// taskUser returns the user that all tasks run as. It is empty if each task runs as its own user, which needs an agent
// that runs as root.
func taskUser(switchUser bool) (string, error) {
	if switchUser && os.Geteuid() == 0 {
		return "", nil
	}
	if isRoot() {
		return runas.Root, nil
	}
	own, err := nss.Current()
	if err != nil {
		return "", fmt.Errorf("find the agent's own user: %w", err)
	}
	return own.Username, nil
}

// agentCapabilities are the capabilities of agents in this release.
var agentCapabilities = []mesos.AgentInfo_Capability_Type{
	mesos.AgentInfo_Capability_MULTI_ROLE, mesos.AgentInfo_Capability_HIERARCHICAL_ROLE, mesos.AgentInfo_Capability_RESIZE_VOLUME,
	mesos.AgentInfo_Capability_RESERVATION_REFINEMENT, mesos.AgentInfo_Capability_AGENT_OPERATION_FEEDBACK,
	mesos.AgentInfo_Capability_AGENT_DRAINING, mesos.AgentInfo_Capability_TASK_RESOURCE_LIMITS, mesos.AgentInfo_Capability_RESOURCE_PROVIDER,
}

func (a *agentDaemon) agentInfo() (_ *mesos.AgentInfo, ip string, err error) {
	host, portText, err := net.SplitHostPort(a.advertised)
	if err != nil {
		return nil, "", fmt.Errorf("parse advertised address %q: %w", a.advertised, err)
	}
	port, err := strconv.ParseInt(portText, 10, 32)
	if err != nil {
		return nil, "", fmt.Errorf("parse advertised address %q: %w", a.advertised, err)
	}
	info, err := a.inventory.Describe(int32(port))
	return info, host, err
}

// drive starts the event loop and the connection to the master.
func (a *agentDaemon) drive(ctx context.Context, machine *agent.Agent) error {
	find, err := transport.NewFinder(a.conf, a.Log)
	if err != nil {
		return err
	}
	find.Learned = a.learnedMasters
	go find.KeepSession(ctx)
	dial := find.Dial
	if a.local != "" {
		dial = func(ctx context.Context, _ string) (net.Conn, error) { return find.Connect(ctx, a.local) }
	}
	a.client = link.NewClient(a.masters(), a.notingSource(dial), agentLink{a}, a.Log)
	a.client.KnownMasters = func() []string { return a.learnedMasters().HTTP }
	a.timers = effect.NewTimers(func(id agent.TimerID) { a.loop.Post(agent.TimerFired{ID: id}) })
	authorizer := &worker.Authorizer{
		Audit: audit.NewAuditor(a.Log),
		Ctx:   ctx, Control: a.control, Tracer: a.tracer, Timeout: a.conf.LaunchTimeout, Authenticates: a.conf.Authentication != nil, Post: a.Post,
	}
	authorizer.Attributes, _ = a.inventory.Attributes()  // the agent has started with them
	authorizer.TaskUser, _ = taskUser(a.conf.SwitchUser) // likewise
	executor := effect.NewAgentExecutor(effect.AgentPorts{
		Master: masterPort{a}, Runs: runsPort{a, ctx}, Durable: durablePort{a, ctx}, Sandboxes: worker.NewSandboxes(a.conf.WorkDir, a.Post),
		Containers: relayedContainers{tracedContainers{a.containers, a.tracer}, a},
		Timers:     a.timers, Authorizer: authorizer, Process: processPort{a}, Log: a.Log,
		Executors: a.executors.api, Post: a.Post, Providers: a.providers.Send,
		Resizer: &worker.Resizer{Ctx: ctx, Containers: a.containers, Timeout: a.conf.LaunchTimeout, Post: a.Post},
	})
	a.loop = effect.NewLoop(machine, effect.Now, func(ctx context.Context, effects []agent.Effect) error {
		a.feed.Publish(machine.Changes())
		a.plugins.SetAgentID(a.loop.State().AgentID)
		return executor.Run(ctx, effects)
	}, agent.EventName)
	a.loop.Post(agent.Started{})
	a.recovered.Store(a.loop)
	close(a.ready)
	a.providers.Start()
	go func() {
		if err := a.loop.Run(ctx); err != nil {
			a.failed <- fmt.Errorf("run the agent: %w", err)
		}
	}()
	go func() {
		for e := range a.containers.Events() {
			if !a.launched.Handle(ctx, e) && a.loop.Enqueue(ctx, agent.ContainerEvent{Event: e}) != nil {
				return
			}
		}
	}()
	a.fitness().Watch(ctx, a.Post)
	subscriber := a.subscribe(ctx)
	a.follow(subscriber)
	go a.reportRevisions(ctx, subscriber)
	go a.client.Run(ctx)
	go a.launched.Collect(ctx)
	a.watchResources(ctx)
	return nil
}

// watchResources starts to track what the machine has to offer.
func (a *agentDaemon) watchResources(ctx context.Context) {
	go a.inventory.WatchDisk(ctx, a.dropCache)
	a.inventory.WatchContributions(ctx)
	go a.inventory.Publish(ctx, a.loop.State)
	for _, p := range a.plugins.Of(kind.Oversubscription) {
		go inventory.Oversubscribe(ctx, p, a.loop, a.containers, a.Log)
	}
}

func (a *agentDaemon) fitness() *inventory.Fitness {
	return inventory.NewFitness(a.conf.WorkDir, a.runtimeDir(), a.plugins)
}

// newRandom returns a randomly seeded source for IDs.
func newRandom() *rand.Rand {
	var seed [32]byte
	_, _ = cryptorand.Read(seed[:]) // never fails
	return rand.New(rand.NewChaCha8(seed))
}

// addPlugins gives the agent's runtime, hooks, loggers and secret plugin to its launcher.
func (a *agentDaemon) addPlugins(c *launcher.Config) {
	for _, p := range a.plugins.Of(kind.Isolator) {
		if isBuiltIn(p) {
			own := pluginisolator.New(p, a.Log)
			c.Runtime = containerizer.IsolatorInstance{Name: p.Spec().Name, Isolator: own, Launcher: own}
		}
	}
	if len(a.hooks) > 0 {
		c.Hooks = a.hooks
	}
	for _, p := range a.plugins.Of(kind.Secret) {
		resolver := plugin.NewSecretResolver(p)
		c.Secrets, c.SecretAudience = resolver, resolver.Audience
	}
	c.Loggers = map[string]logger.Logger{}
	for _, p := range a.plugins.Of(kind.Logger) {
		c.Loggers[p.Spec().Name] = plugin.NewLogger(p)
	}
}
