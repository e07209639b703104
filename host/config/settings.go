package config

import (
	"runtime"
	"time"
)

// Settings is a configuration read from a file or a folder.
type Settings struct {
	// Files are the files read, in order.
	Files []string
	// Master is nil without a master block, and Agent without an agent block.
	Master *Master
	Agent  *Agent
	// Plugins are in the order of the files. Isolators run in this order.
	Plugins []Plugin
	Log     Log
	Tracing *Tracing // nil without the block
	// Warnings should be logged at every start. An example is a listener that `insecure` leaves unprotected.
	Warnings []string

	// lock is empty without a lock file. lockFile is its path, and lockCommand the command that writes it.
	lock                  Lock
	lockFile, lockCommand string
}

// Of returns the plugins of one kind, in the order of the files.
func (s *Settings) Of(kind string) []Plugin {
	var of []Plugin
	for _, p := range s.Plugins {
		if p.Kind == kind {
			of = append(of, p)
		}
	}
	return of
}

// Master is the master block. The defaults for times are those of Mesos.
type Master struct {
	// Listen is the host:port of the scheduler and operator APIs.
	Listen string
	// AgentListen is the host:port that agents connect to, with mutual TLS. If it is empty, agents connect to a Unix
	// socket that only root and the master's own user can use.
	AgentListen string
	// AgentAdvertise is the host:port that agents should connect to. If it is empty, AgentAddress finds it out.
	AgentAdvertise string
	// Advertise is the host:port that clients should use. If it is empty, they use Listen.
	Advertise string
	// RaftListen is the host:port that other masters connect to. If it is empty, this master is the only one.
	RaftListen string
	// RaftAdvertise is the host:port that they should use. If it is empty, RaftAddress finds it out.
	RaftAdvertise string
	// RaftKeyFile has the key that all masters share.
	RaftKeyFile string
	// ElectionTimeout is how long a leader may be silent before another master takes over.
	ElectionTimeout time.Duration
	// RegistryStoreTimeout is how long a write to the registry's disk may take before the master exits.
	RegistryStoreTimeout time.Duration
	// RecoveryAgentRemovalLimit is the percentage of agents that a new leader may mark unreachable because they didn't come back.
	RecoveryAgentRemovalLimit int
	// AgentRemovalRateLimit limits how fast agents become unreachable.
	AgentRemovalRateLimit Rate
	// Hostname is the name to show to people. If it is empty, it is the machine's host name.
	Hostname string
	// Region and Zone are the fault domain. Both or neither are empty.
	Region, Zone       string
	RequireAgentDomain bool
	// DrainMaxGracePeriod limits the grace periods of tasks in a drain that has no limit of its own.
	DrainMaxGracePeriod time.Duration
	// DrainAcknowledgementTimeout is how long a drain waits for frameworks after their tasks have ended.
	DrainAcknowledgementTimeout time.Duration
	// RegistryGCInterval is how often the registry forgets the unreachable and gone agents that are too old or too many.
	RegistryGCInterval    time.Duration
	RegistryMaxAgentAge   time.Duration
	RegistryMaxAgentCount int
	RateLimits            []RateLimit
	// Cluster is the cluster's name, to show to people.
	Cluster string
	// DataDir is the absolute path of the registry's folder.
	DataDir string
	// PluginDir is the folder with the plugins. If it is empty, it is the folder of the running program.
	PluginDir string
	// Insecure allows listeners beyond loopback without TLS and authentication.
	Insecure       bool
	TLS            *TLS
	Authentication []*Authentication // tried in order
	// SessionLifetime is how long a browser stays signed in.
	SessionLifetime time.Duration

	AgentPingTimeout                time.Duration
	MaxAgentPingTimeouts            int
	AgentReregisterTimeout          time.Duration
	OfferTimeout                    time.Duration // zero means never, as in Mesos
	MaxCompletedFrameworks          int
	MaxCompletedTasksPerFramework   int
	MaxUnreachableTasksPerFramework int
	// MaxAgentsPerCertificate is how many agents can share a certificate. Without TLS, it is how many can connect from
	// one host.
	MaxAgentsPerCertificate int
	// MaxHTTPConnections limits the connections to the API. If it's 0, it depends on the limit on open files.
	MaxHTTPConnections int
	// MaxOperatorEventStreamSubscribers is how many clients can follow the events at a time.
	MaxOperatorEventStreamSubscribers int
	// DisabledEndpoints are the paths of endpoints that refuse all requests.
	DisabledEndpoints []string
	// Weights apply to roles for which no operator has set one.
	Weights map[string]float64
	// MaxPrincipalMemory limits the memory for the frameworks and tasks of one principal, in bytes.
	MaxPrincipalMemory int64
	// MaxAgentShare says for some resources how many percent a principal may take of what others leave on an agent.
	MaxAgentShare   map[string]int
	RootSubmissions bool
}

// Agent is the agent block. The defaults for times are those of Mesos.
type Agent struct {
	// Listen is the host:port of the operator API.
	Listen string
	// Advertise is the host:port that clients should use. If it is empty, they use Listen.
	Advertise string
	// Masters are the host:port addresses of the masters' HTTP APIs. The agent asks them which address to connect to.
	// If it is empty, the agent uses the master in the same configuration.
	Masters []string
	// DisabledEndpoints are the paths of endpoints that refuse all requests.
	DisabledEndpoints []string
	// Hostname is the host name in offers. If it is empty, it is the machine's host name.
	Hostname string
	// Region and Zone are the fault domain. Both or neither are empty.
	Region, Zone string
	// WorkDir is the absolute path of the folder for sandboxes and the agent's state.
	WorkDir string
	// RuntimeDir is the folder for files that aren't needed after a reboot. If it is empty, it is /run/mezzo for root,
	// and a folder in the temporary folder for other users.
	RuntimeDir string
	// PluginDir is the folder with the plugins. If it is empty, it is the folder of the running program.
	PluginDir string
	// Insecure allows a listener beyond loopback without TLS and authentication, and TCP connections to masters without
	// TLS.
	Insecure       bool
	TLS            *TLS
	Authentication []*Authentication // tried in order

	// Resources and Attributes are in Mesos's text format ("cpus:4;mem:1024"). Resources can also be JSON. If Resources
	// is empty, the agent offers what the machine has.
	Resources   string
	Attributes  string
	DefaultRole string

	// ExecutorEnvironmentVariables is nil if not set.
	ExecutorEnvironmentVariables map[string]string
	ExecutorShutdownGracePeriod  time.Duration
	ExecutorRegistrationTimeout  time.Duration
	// AuthenticateHTTPExecutors counts only if the agent or its master has authentication.
	AuthenticateHTTPExecutors     bool
	HTTPExecutorDomainSockets     bool
	ExecutorReregistrationTimeout time.Duration
	ExecutorHeartbeatInterval     time.Duration
	RecoveryTimeout               time.Duration
	// LaunchTimeout is how long a launch waits for a plugin that is down.
	LaunchTimeout time.Duration
	// Strict makes the agent refuse to start if it can't read part of its saved state.
	Strict bool
	// ReconfigurationPolicy is "equal" or "additive".
	ReconfigurationPolicy string
	// DockerVolumeChown gives each volume that a task can write to the task's user, but not what's in it.
	DockerVolumeChown bool
	// VolumeGID is the group through which tasks of different users can write to the volumes that they share; 0 for none.
	VolumeGID int
	// ResourceProviderConfigDir has a JSON file for each storage provider. If it's empty, they are in WorkDir.
	ResourceProviderConfigDir string
	// SwitchUser runs tasks as their own user instead of the agent's.
	SwitchUser bool
	// Launcher is "linux" or "posix". If it is empty, it is "linux" for root on Linux and "posix" otherwise.
	Launcher string
	// FrameworksHome is the folder that relative URIs are fetched from. If it is empty, relative URIs fail.
	FrameworksHome      string
	FetcherStallTimeout time.Duration
	// FetcherTimeout limits the time to fetch the URIs of a task, or an image. 0 means that there is no limit.
	FetcherTimeout time.Duration
	// FetcherMaxSize (in bytes) and FetcherMaxFiles limit what the URIs of one task can add to its sandbox.
	FetcherMaxSize  int64
	FetcherMaxFiles int
	// FetcherSpareMemory is for URIs that need more memory than their task requests, in bytes. 0 means none.
	FetcherSpareMemory int64
	// FetcherCacheSize is in bytes. 0 means that there is no cache.
	FetcherCacheSize int64
	// FetcherPrograms fetch URIs, by scheme.
	FetcherPrograms map[string]string
	Images          Images
	GCDelay         time.Duration
	MaxSandboxes    int // of ended tasks, for each principal
	// MaxPrincipalMemory limits the memory for the tasks and containers of one principal, in bytes.
	MaxPrincipalMemory int64

	// MaxSmallContainers is how many containers and sessions each principal can have without requesting 32 MB for them. 0 means no limit.
	MaxSmallContainers int
	// MaxVolumes is how many different volumes from drivers each principal can have. 0 means no limit.
	MaxVolumes int

	// GCDiskHeadroom is the share of the disk that should stay free. The agent looks every DiskWatchInterval.
	GCDiskHeadroom    float64
	DiskWatchInterval time.Duration
	// MaxOutputSize is the size in bytes at which stdout and stderr are rotated, or 0. MaxOutputFiles full ones of each are kept.
	MaxOutputSize  int64
	MaxOutputFiles int

	// EffectiveCapabilities are those of commands whose task asks for none, and BoundingCapabilities those that tasks may ask for. Both
	// are nil if not set.
	EffectiveCapabilities []string
	BoundingCapabilities  []string
	// SeccompConfigDir has the seccomp profiles. SeccompProfileName is the one for tasks that ask for none.
	SeccompConfigDir   string
	SeccompProfileName string
	// SandboxDirectory is where a container with an image sees its sandbox. If it's empty, it's /mnt/mesos/sandbox.
	SandboxDirectory string
	// NoNewPrivs keeps set-user-ID programs from giving tasks more rights.
	NoNewPrivs bool
	// DockerCapabilities adds AUDIT_WRITE, MKNOD and NET_RAW to the default capabilities of containers with an image.
	DockerCapabilities bool
	// UnprivilegedLowPorts lets every user in a container's own network use ports below 1024.
	UnprivilegedLowPorts bool
	// HideSyslog hides journald's sockets from tasks without an image.
	HideSyslog bool
	// UserNamespaces gives a user namespace to every container with an image. UserNamespaceFirstID is the machine's ID for root there.
	UserNamespaces       bool
	UserNamespaceFirstID int
	// DefaultContainerShmSize is the size of a container's /dev/shm in bytes. If it's 0, it's half of the memory.
	DefaultContainerShmSize int64
	// DisallowSharingAgentIPCNamespace keeps tasks from using the machine's IPC namespace, and DisallowSharingAgentPIDNamespace from seeing
	// its processes.
	DisallowSharingAgentIPCNamespace bool
	DisallowSharingAgentPIDNamespace bool
	// DefaultContainerInfo is the container of tasks that have none, as JSON. It's empty for none.
	DefaultContainerInfo string
	// AllowedDevices are the paths of devices that all containers can use, such as /dev/fuse.
	AllowedDevices []string
	// HostPathVolumeForceCreation lists the folders in which the agent makes the host_path of a volume if it's missing.
	HostPathVolumeForceCreation []string
}

// TLS is a tls block. Its files are in PEM format.
type TLS struct {
	CertFile string
	KeyFile  string
	// CAFile has the certificate of the CA that signed the certificates of masters and agents.
	CAFile string
	// RequireClientCertificate refuses HTTP clients without a certificate.
	RequireClientCertificate bool

	where where
}

func newMaster() *Master {
	return &Master{
		MaxOperatorEventStreamSubscribers: 1000,

		Listen:                          "127.0.0.1:5050",
		ElectionTimeout:                 time.Second,
		RegistryStoreTimeout:            20 * time.Second,
		RecoveryAgentRemovalLimit:       100,
		AgentPingTimeout:                15 * time.Second,
		MaxAgentPingTimeouts:            5,
		AgentReregisterTimeout:          10 * time.Minute,
		DrainMaxGracePeriod:             time.Hour,
		DrainAcknowledgementTimeout:     time.Minute,
		RegistryGCInterval:              15 * time.Minute,
		RegistryMaxAgentAge:             14 * 24 * time.Hour,
		RegistryMaxAgentCount:           102400,
		OfferTimeout:                    5 * time.Minute,
		MaxPrincipalMemory:              64 << 20,
		MaxAgentShare:                   map[string]int{},
		MaxCompletedFrameworks:          50,
		MaxCompletedTasksPerFramework:   1000,
		MaxUnreachableTasksPerFramework: 1000,
		MaxAgentsPerCertificate:         20,
		SessionLifetime:                 12 * time.Hour,
		RootSubmissions:                 true,
	}
}

func newAgent() *Agent {
	return &Agent{
		Listen:                        "127.0.0.1:5051",
		DefaultRole:                   "*",
		ExecutorShutdownGracePeriod:   5 * time.Second,
		ExecutorRegistrationTimeout:   time.Minute,
		AuthenticateHTTPExecutors:     true,
		HTTPExecutorDomainSockets:     runtime.GOOS != "windows",
		ExecutorReregistrationTimeout: 2 * time.Second,
		ExecutorHeartbeatInterval:     30 * time.Minute, // as in Mesos; some executors exit when they get a heartbeat
		RecoveryTimeout:               15 * time.Minute,
		LaunchTimeout:                 time.Minute,
		Strict:                        true,
		ReconfigurationPolicy:         "equal",
		SwitchUser:                    true,
		FetcherTimeout:                2 * time.Hour,
		FetcherStallTimeout:           time.Minute,
		FetcherMaxSize:                16 << 30,
		FetcherMaxFiles:               1_000_000,
		FetcherSpareMemory:            96 << 20, // enough for xz -9
		FetcherCacheSize:              2 << 30,
		Images:                        newImages(),
		MaxSandboxes:                  10_000,
		MaxPrincipalMemory:            48 << 20,
		GCDiskHeadroom:                0.1,
		DiskWatchInterval:             time.Minute,
		MaxOutputFiles:                5,
		GCDelay:                       7 * 24 * time.Hour,

		DisallowSharingAgentIPCNamespace: true,
		DisallowSharingAgentPIDNamespace: true,
		DockerCapabilities:               true,
		UnprivilegedLowPorts:             true,
		UserNamespaceFirstID:             0x70000000, // above the ranges that useradd and systemd hand out
	}
}
