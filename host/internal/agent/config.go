package agent

import (
	"math/rand/v2"
	"time"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// Config configures an Agent. It must not be changed after New.
type Config struct {
	// Info describes the agent to the master: hostname, port, attributes and domain. The Agent adds the id and the
	// resources.
	Info *mesos.AgentInfo
	// Contributed are more attributes, from isolators. They aren't saved with the id, so they may differ at each start.
	Contributed []resource.Attribute
	// Resources are everything that the agent has when it starts. ResourcesChanged changes that.
	Resources resource.Resources
	// Capabilities are reported to the master.
	Capabilities []mesos.AgentInfo_Capability_Type
	// Version is the build's version, as printed by `mezzo version`.
	Version string
	// Instance is the random id of the work directory.
	Instance string
	// Boot is an id that changes when the machine reboots. It's empty on systems that don't have one.
	Boot string
	// Address is the host:port of the agent's HTTP endpoint.
	Address string
	// IP is reported as the address of tasks that share the agent's network.
	IP string
	// WorkDir is the absolute path of the work directory, which contains the sandboxes.
	WorkDir string
	// Random is the source of container ids, status update ids and jitter.
	Random *rand.Rand
	// TaskUser is the agent's own user if all tasks run as that user, whatever user they ask for. It's empty if tasks
	// run as the user they ask for.
	TaskUser string
	// DefaultContainer is the container of tasks that have none. It's nil for the agent's own files and network.
	DefaultContainer *mesos.ContainerInfo
	// AuthorizeTasks makes the agent emit an Authorize effect before it launches a task.
	AuthorizeTasks bool
	// KillGrace is how long a task may take to end after SIGTERM if its kill policy doesn't say. Zero means 3 s.
	KillGrace time.Duration
	// ShutdownGrace is how long a task may take to end after SIGTERM when its executor, its framework or the agent
	// shuts down. Zero means 5 s, and a negative value means no time at all.
	ShutdownGrace time.Duration
	// RegistrationTimeout is how long a custom executor may be without a subscription. Zero means a minute.
	// ReregistrationTimeout applies instead after the agent restarts, if it's longer. Zero means 2 s.
	RegistrationTimeout, ReregistrationTimeout time.Duration
	// ExecutorSocket is the path of the Unix socket with the executor API. It's empty if there is none.
	ExecutorSocket string
	// GCDelay is how long a sandbox is kept after its container has ended. Zero means a week, and a negative value
	// means that it's removed at once.
	GCDelay time.Duration
	// GCDiskHeadroom is the share of the disk that sandboxes of ended containers must leave free; see DiskUsed.
	GCDiskHeadroom float64
	// MaxSandboxes is how many sandboxes of ended tasks are kept for each principal. Zero means 10,000.
	MaxSandboxes int
	// ReadRecord returns a value from the run store, or nil. Only readers of State call it, so it may wait for the disk.
	ReadRecord func(key string) []byte
	// Quota limits the memory for each principal's frameworks, tasks and containers. The daemon's other parts charge it too, so, like the
	// time, it can change between steps. Don't pass it to a second Agent. If it's nil, the Agent has its own, of 48 MiB.
	Quota *Quota
	// Isolators is how many isolator plugins the agent has. Each makes containers take more memory.
	Isolators int
	// CleanupTimeout limits how long a task's terminal update waits until its container is cleaned up. Zero means 10 s.
	CleanupTimeout time.Duration
	// StepBudget is how many objects one step may touch. Work that needs more takes several steps. Zero means 1,000.
	StepBudget int
}

// The defaults of Config.
const (
	defaultKillGrace      = 3 * time.Second
	defaultShutdownGrace  = 5 * time.Second
	defaultRegistration   = time.Minute
	defaultReregistration = 2 * time.Second
	defaultGCDelay        = 7 * 24 * time.Hour
	defaultCleanupTimeout = 10 * time.Second
	defaultMaxSandboxes   = 10_000
	defaultPrincipalBytes = 48 << 20
	defaultStepBudget     = 1000
)

func (c Config) withDefaults() Config {
	for _, d := range []struct {
		setting *time.Duration
		value   time.Duration
	}{
		{&c.KillGrace, defaultKillGrace},
		{&c.ShutdownGrace, defaultShutdownGrace},
		{&c.RegistrationTimeout, defaultRegistration},
		{&c.ReregistrationTimeout, defaultReregistration},
		{&c.GCDelay, defaultGCDelay},
		{&c.CleanupTimeout, defaultCleanupTimeout},
	} {
		if *d.setting == 0 {
			*d.setting = d.value
		}
		*d.setting = max(*d.setting, 0)
	}
	if c.Quota == nil {
		c.Quota = NewQuota(defaultPrincipalBytes)
	}
	if c.MaxSandboxes == 0 {
		c.MaxSandboxes = defaultMaxSandboxes
	}
	if c.StepBudget == 0 {
		c.StepBudget = defaultStepBudget
	}
	return c
}
