package config

import (
	"runtime"
	"time"

	"github.com/hashicorp/hcl/v2/hclsyntax"

	"github.com/mezzo-cluster/mezzo/internal/encoding/hclfile"
	"github.com/mezzo-cluster/mezzo/internal/server/audit"
)

// Settings is a configuration read from a file or a folder.
//
// The first paragraph of the comment on each field of a block is its text in docs/reference/settings.md, so write it
// for operators. Where the text says "by default", the field is zero if it isn't set.
type Settings struct {
	// Files are the files read, in order.
	Files []string
	// Master is nil if there's no master block, and Agent is nil if there's no agent block.
	Master *Master
	Agent  *Agent
	// Plugins are in the order of the files. Isolators run in this order.
	Plugins []Plugin
	Log     Log
	Tracing *Tracing // nil if there's no tracing block
	// Warnings are messages to log at every start, such as a warning that `insecure` leaves a listener unprotected.
	Warnings []string

	// disabled has the plugins with enabled = false, which Plugins lacks.
	disabled []Plugin
	// body holds the blocks of all files, with overrides applied. scope holds the variables and locals.
	body  *hclsyntax.Body
	scope *hclfile.Scope
	// lock is empty if there's no lock file. lockFile is that file's path, and lockCommand is the command that writes the file.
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
	// Listen is the host:port of the HTTP API.
	Listen string
	// AgentListen is the host:port for agents on other machines. It needs a `tls` block, or `insecure`. By default, agents connect to a
	// Unix socket that only root and the master's user can use.
	AgentListen string
	// AgentAdvertise is the host:port that agents should connect to, such as a NAT's address. By default, it's
	// agent_listen. If agent_listen has a wildcard address, the host comes from `advertise`.
	AgentAdvertise string
	// Advertise is the host:port that clients should connect to. By default, it's `listen`. It's required if `listen`
	// has a wildcard address, as in 0.0.0.0:5050.
	Advertise string
	// RaftListen is the host:port for other masters. Without it, this master is the only one. See docs/masters.md.
	RaftListen string
	// RaftAdvertise is the host:port that other masters should connect to. By default, it's raft_listen. If raft_listen
	// has a wildcard address, the host comes from `advertise`.
	RaftAdvertise string
	// RaftKeyFile is the file with the key that all masters share. It's required with raft_listen.
	RaftKeyFile string
	// ElectionTimeout is how long the leader may be silent before the other masters replace it. Use the same value on all masters.
	ElectionTimeout time.Duration
	// RegistryStoreTimeout is how long a write to data_dir may take before the master exits.
	RegistryStoreTimeout time.Duration
	// RecoveryAgentRemovalLimit is the percentage of agents that a new leader may mark unreachable for failing to
	// reconnect. If more agents are missing, the leader logs an error and keeps waiting.
	RecoveryAgentRemovalLimit int
	// AgentRemovalRateLimit is how many agents may become unreachable in a given time, evenly spaced, such as "2/10m".
	// Other missing agents wait in line, and aren't marked unreachable if they answer or come back. The line doesn't
	// move while the authorizer is down. By default, there is no limit.
	AgentRemovalRateLimit Rate
	// Hostname is the machine's name, to show to people. By default, it's the host name.
	Hostname string
	// Region is the region of the fault domain. All masters must have the same region. See docs/maintenance.md.
	Region string
	// Zone is the zone of the fault domain. Set both `region` and `zone`, or neither.
	Zone string
	// RequireAgentDomain refuses agents without a fault domain.
	RequireAgentDomain bool
	// DrainMaxGracePeriod limits the grace period of tasks in a drain that sets no limit of its own. It also limits the
	// grace period of a task whose borrowed resources are taken back.
	DrainMaxGracePeriod time.Duration
	// DrainAcknowledgementTimeout is how long a drain waits for frameworks to acknowledge that their tasks have ended.
	DrainAcknowledgementTimeout time.Duration
	// RegistryGCInterval is how often the registry removes the unreachable and gone agents that exceed its age or count limit.
	RegistryGCInterval time.Duration
	// RegistryMaxAgentAge is how long the registry remembers an unreachable or gone agent.
	RegistryMaxAgentAge time.Duration
	// RegistryMaxAgentCount is how many unreachable and gone agents the registry remembers.
	RegistryMaxAgentCount int
	RateLimits            []RateLimit
	// Cluster is the cluster's name, to show to people.
	Cluster string
	// DataDir is the folder for the master's persistent state: its agents, who owns which framework, quotas and maintenance.
	DataDir string
	// AuditSize is the disk space for audit records in data_dir. It must be at least 16MiB. See docs/security.md#the-audit-trail.
	AuditSize int64
	// BackupInterval is how often a master from `mezzo cluster init` or `join` backs up the cluster. "0s" means never. See docs/backup.md.
	BackupInterval time.Duration
	// BackupSize is the disk space for those backups on each master's machine. One backup can take half of it.
	BackupSize int64
	// BackupResticFile is a file with restic's variables, one NAME=VALUE per line. If it's set, each backup also goes to that repository.
	BackupResticFile string
	// BackupResticRetention is how long a master's backups stay in the repository, counted back from its latest one.
	BackupResticRetention time.Duration
	// PluginDir is the folder with the plugins, which are called KIND-NAME. By default, it's the folder of the mezzo program. A master
	// and an agent in the same configuration must use the same folder.
	PluginDir string
	// Insecure allows listening beyond loopback without TLS and authentication, and lets agents connect over TCP without TLS.
	Insecure       bool
	TLS            *TLS
	Authentication []*Authentication // tried in order
	// AllowAnonymous lists what clients without credentials can access: "frameworks", "reads" or "writes". Such clients
	// get the principal mezzo:anonymous. See docs/authentication.md.
	AllowAnonymous []string
	// SessionLifetime is how long a browser stays signed in.
	SessionLifetime time.Duration

	// JoinKeyFile lets agents join with a token from `mezzo cluster token` or `mezzo tls token`. All masters need the
	// same file, with one key of at least 32 characters on each line. The first key signs, and all keys are accepted.
	// To rotate keys, add a new first line and restart the masters. Agents move to the new key within a day. Removing a
	// key revokes the certificates and the `mezzo tls token` tokens that depend on it.
	JoinKeyFile string
	// JoinCertificateLifetime is how long a certificate is valid for an agent that joined with a token. Agents renew their
	// certificates at each start and at least once a day. If a certificate expires, an enrolled agent can still renew it for
	// 90 days, but any other agent needs a valid token. This setting also applies to a master's certificate if `renew` is set.
	JoinCertificateLifetime time.Duration
	// RevokedJoinTokens are the IDs of tokens that agents can no longer join with. Agents that have already joined aren't affected.
	RevokedJoinTokens []string
	// RevokedAgents revokes agents that have already joined. An entry is either the name in an agent's certificate, which
	// the audit log shows, or the ID of a token. A token's ID revokes the token and all agents that joined with it.
	RevokedAgents []string

	// IdentityIssuer is the issuer URL in tasks' identity tokens, such as the URL of a load balancer in front of the
	// masters. By default, it's the URL of the master that created the first signing key. That URL is stored with the
	// keys, so it stays the same after a failover.
	IdentityIssuer string
	// IdentityTokenLifetime is how long an identity token is valid. Agents renew a token within the first third of its
	// lifetime, so a task's token stays valid through a master outage that lasts up to two thirds of the lifetime.
	IdentityTokenLifetime time.Duration
	// IdentityKeyLifetime is how long a key signs identity tokens. The next key is published this long before it starts to sign.
	IdentityKeyLifetime time.Duration
	// IdentityTeams maps each `team` block in the job scheduler's configuration to its principal, as in `{ web =
	// "web-jobs" }`. Only that principal's tasks get tokens that name the team. Teams from `mezzo team` need no entry.
	IdentityTeams map[string]string

	// AgentPingTimeout is the time between pings to an agent.
	AgentPingTimeout time.Duration
	// MaxAgentPingTimeouts is how many pings an agent can miss in a row before it's unreachable.
	MaxAgentPingTimeouts int
	// AgentReregisterTimeout is how long the master waits for missing agents during an outage. An outage means that
	// over half of the agents haven't reconnected to a new leader, or that over half (and at least three) are missing.
	// At other times, an agent becomes unreachable when it misses too many pings. If you set this timeout explicitly,
	// even to its default value, the master always waits this long for a disconnected agent.
	AgentReregisterTimeout time.Duration
	// ExplicitReregisterTimeout reports whether the configuration sets AgentReregisterTimeout.
	ExplicitReregisterTimeout bool
	// OfferTimeout is how long a framework may keep an offer without answering it. After that, the offer is rescinded, and other
	// frameworks get offers first. "0s" means forever, as in Mesos.
	OfferTimeout time.Duration
	// MaxCompletedFrameworks is how many completed frameworks to remember. If there are more, the master picks the
	// principal that has the most, and forgets that principal's oldest framework.
	MaxCompletedFrameworks int
	// MaxCompletedTasksPerFramework is how many of a framework's completed tasks to remember.
	MaxCompletedTasksPerFramework int
	// MaxUnreachableTasksPerFramework is how many of a framework's tasks on unreachable agents to remember.
	MaxUnreachableTasksPerFramework int
	// MaxAgentsPerCertificate is how many agents can share a certificate. Without TLS, it's how many can connect from one host. A higher
	// number also lets these agents use more of the master's memory. At 20 or less, one principal can have about 7,000 tasks on them.
	MaxAgentsPerCertificate int
	// MaxHTTPConnections is the limit on open connections to the API, and can be up to 3/4 of `ulimit -n`. By default,
	// it's 3/8 of `ulimit -n`, and at most 10,000. Of the remaining open files, the master reserves 512 for itself, and
	// 1/16 of `ulimit -n` (at most 4,096) for raft_listen. The rest are for agents, which need one each.
	MaxHTTPConnections int
	// MaxOperatorEventStreamSubscribers is how many clients can follow the events at a time.
	MaxOperatorEventStreamSubscribers int
	// DisabledEndpoints are paths that answer with status 403, such as ["/files/debug"]. Calls at /api/v1 can still return the same
	// data: use policies to protect it.
	DisabledEndpoints []string
	// Weights are default weights for roles, such as { "eng/web" = 2 }. Operators can override them at run time. See docs/quota.md.
	Weights map[string]float64
	// MaxPrincipalMemory is how much of the master's memory one principal's frameworks and tasks can use. By default, it's a quarter of the
	// machine's memory or of the master's cgroup limit, and at least 64 MiB. A task takes 3 KiB plus its description, so 1 GiB holds about
	// 250,000 tasks. This setting also determines the limits on roles, reservations and scattered ports. See docs/reference/limits.md.
	MaxPrincipalMemory int64
	// MaxAgentShare limits how much of a resource one principal can take on each agent, as in { ports = 50 }. The
	// number is a percentage of the amount that other principals haven't taken. 100 means no limit.
	MaxAgentShare map[string]int
	// RootSubmissions lets frameworks and tasks run as root. Root is the default for those that don't specify a user.
	RootSubmissions bool
}

// Agent is the agent block. The defaults for times are those of Mesos.
type Agent struct {
	// Listen is the host:port of the HTTP API.
	Listen string
	// Advertise is the host:port that clients should connect to. By default, it's `listen`. It's required if `listen` has a
	// wildcard address, as in 0.0.0.0:5051. Other machines can't reach tasks at a loopback address. So if this is a loopback
	// address and the master's isn't, the agent instead advertises the local address of its connection to the master.
	Advertise string
	// Masters are the host:port addresses of the masters' HTTP APIs. By default, the agent uses the master in the same configuration.
	Masters []string
	// DisabledEndpoints are paths that answer with status 403, such as ["/files/debug"]. Calls at /api/v1 can still return the same
	// data: use policies to protect it.
	DisabledEndpoints []string
	// Hostname is the host name in offers. By default, it's the machine's.
	Hostname string
	// Region is the region of the fault domain. See docs/maintenance.md.
	Region string
	// Zone is the zone of the fault domain. Set both `region` and `zone`, or neither.
	Zone string
	// WorkDir is the folder for the agent's state and the tasks' sandboxes.
	WorkDir string
	// RuntimeDir is the folder for sockets and exit statuses. It also holds the agent's records while work_dir is full,
	// so keep it on a different file system. Don't let other users write to it. By default, it's /run/mezzo for root, a
	// subfolder of the temporary folder for other users, and `runtime` in work_dir on Windows.
	RuntimeDir string
	// PluginDir is the folder with the plugins, which are called KIND-NAME. By default, it's the folder of the mezzo program. A master
	// and an agent in the same configuration must use the same folder.
	PluginDir string
	// Insecure allows listening beyond loopback without TLS and authentication, and TCP connections to masters without TLS.
	Insecure       bool
	TLS            *TLS
	Authentication []*Authentication // tried in order
	// AllowAnonymous lists what clients without credentials can access: "reads" or "writes". Their principal is mezzo:anonymous.
	AllowAnonymous []string
	// JoinToken is a token from `mezzo tls token`, in place of a tls block. The agent trades it for a certificate, which it keeps in work_dir
	// and renews. Tasks must not be able to read the token.
	JoinToken Secret
	// JoinTokenFile is a file with the token, in place of `join_token`. Once the agent has joined, the file may be removed.
	JoinTokenFile string
	// Enrolled uses the certificate that `mezzo cluster join` stored in work_dir, instead of a tls block or token. Renewal is automatic.
	Enrolled bool

	// Resources are what to offer, as in "cpus:4;mem:8192;ports:[31000-32000]", or as Mesos's JSON. By default, the agent offers what
	// the machine has, minus a reserve. See docs/configure.md.
	Resources string
	// Attributes describe the machine to frameworks, as a map such as { rack = "r7" } or in Mesos's text format. Each
	// value can have up to 1,024 bytes.
	Attributes string
	// DefaultRole is the role for resources that don't specify a role.
	DefaultRole string

	// ExecutorEnvironmentVariables are environment variables for all tasks.
	//
	// It's nil if not set.
	ExecutorEnvironmentVariables map[string]string
	// KillGracePeriod is the time between SIGTERM and SIGKILL for a task that is killed and has no kill policy.
	KillGracePeriod time.Duration
	// ExecutorShutdownGracePeriod is how much time a task gets to exit when its framework or the agent shuts down.
	ExecutorShutdownGracePeriod time.Duration
	// ExecutorRegistrationTimeout is how long a custom executor may run without being subscribed to the agent.
	ExecutorRegistrationTimeout time.Duration
	// AuthenticateHTTPExecutors requires a token from executors that use the agent's port, if the agent or its master has
	// authentication. The agent finds out about the master's authentication when it connects, and remembers the answer across restarts.
	AuthenticateHTTPExecutors bool
	// HTTPExecutorDomainSockets also serves the executor API on Unix sockets in runtime_dir, one for each principal. It's off on Windows.
	HTTPExecutorDomainSockets bool
	// ExecutorReregistrationTimeout is the longest that executors should wait between attempts to reach the agent. A
	// restarted agent waits for its executors for this timeout or for executor_registration_timeout, whichever is longer.
	ExecutorReregistrationTimeout time.Duration
	// ExecutorHeartbeatInterval is the time between HEARTBEAT events to custom executors. Lower it if a firewall drops idle connections.
	ExecutorHeartbeatInterval time.Duration
	// RecoveryTimeout is how long custom executors should wait for an agent that is down.
	RecoveryTimeout time.Duration
	// LaunchTimeout is how long a launch waits for a plugin before the task fails.
	LaunchTimeout time.Duration
	// Strict makes the agent refuse to start if it can't read part of its saved state.
	Strict bool
	// ReconfigurationPolicy says whether an agent can restart with other resources and attributes ("any"), only with
	// more ("additive"), or must keep those that it first registered with ("equal").
	ReconfigurationPolicy string
	// RebootCommand is the program, with its arguments, that `mezzo cluster reboot` runs instead of `systemctl reboot`.
	RebootCommand []string
	// DockerVolumeChown makes the task's user the owner of each writable volume, but not of the files in it.
	DockerVolumeChown bool
	// VolumeGID is an otherwise unused group ID that lets tasks of different users write to shared volumes. 0 means none.
	VolumeGID int
	// ResourceProviderConfigDir is the folder with a JSON file for each storage provider. By default, it's providers/config in work_dir.
	ResourceProviderConfigDir string
	// SwitchUser runs tasks as their own user instead of the agent's.
	SwitchUser bool
	// Launcher says how tasks run: in containers ("linux"), as plain processes ("posix"), or in job objects ("windows"). By default,
	// it's "linux" for root on Linux, "windows" on Windows, and otherwise "posix". Isolators can start some or all containers
	// themselves.
	Launcher string
	// FrameworksHome is the folder that relative URIs are fetched from. If it isn't set, fetching a relative URI fails.
	FrameworksHome string
	// FetcherIsolation limits a task's downloads to the servers and files that the task itself can reach. It also keeps
	// image pulls away from teams' forwarded ports, and stops downloads and pulls before they fill the disk. `mezzo
	// cluster init` and `join` turn it on. See docs/downloads.md.
	FetcherIsolation bool
	// FetcherStallTimeout is how long a download or a pull can stall before it fails.
	FetcherStallTimeout time.Duration
	// FetcherTimeout is how long it can take to fetch the URIs of a task, or to pull an image. "0s" means no limit.
	FetcherTimeout time.Duration
	// FetcherMaxSize is how much a task's URIs can add to its sandbox, including unpacked archives.
	FetcherMaxSize int64
	// FetcherMaxFiles is how many files a task's URIs can add to its sandbox.
	FetcherMaxFiles int
	// FetcherSpareMemory is the memory limit for a second attempt to fetch and unpack a task's URIs. The agent tries again if
	// the memory that the task requests wasn't enough. The second attempt gets at most 256 MiB. 0 means no second attempt.
	FetcherSpareMemory int64
	// FetcherCacheSize is the size of the cache for downloads with `cache = true`. Tasks with the same principal and
	// user share cached files. 0 turns the cache off.
	FetcherCacheSize int64
	// FetcherPrograms are programs that fetch URIs with schemes other than file, http, https, ftp and ftps, as in { s3 =
	// "/usr/local/bin/fetch-s3" }. A program runs as the task's user, gets the URI as its argument, and writes the content to stdout.
	FetcherPrograms map[string]string
	Images          Images
	// GCDelay is the longest time to keep a sandbox after its task ends. "0s" deletes it at once.
	GCDelay time.Duration
	// MaxSandboxes is how many sandboxes of ended tasks to keep for each principal. If there are more, the agent
	// deletes the oldest without waiting for gc_delay.
	MaxSandboxes int
	// MaxPrincipalMemory is how much of the agent's memory one principal's tasks and containers can use. By default, it's
	// 1/256 of the machine's memory or of the agent's cgroup limit, and at least 48 MiB. 48 MiB holds 1,700 to 1,900
	// ordinary tasks with one isolator, or about 1,000 with three. Frameworks without a principal count as one principal.
	MaxPrincipalMemory int64

	// MaxSmallContainers has no effect. It's accepted so that older configurations load.
	MaxSmallContainers int
	// MaxVolumes is how many different volumes from volume drivers one principal's tasks can use. Each volume slows
	// down other launches a little. 0 means no limit.
	MaxVolumes int

	// GCDiskHeadroom is the fraction of the disk to keep free. Sandboxes are kept for gc_delay × (1 − gc_disk_headroom − the fraction in
	// use).
	GCDiskHeadroom float64
	// DiskWatchInterval is how often to check how full the disk is.
	DiskWatchInterval time.Duration
	// MaxOutputSize is the size at which a sandbox's stdout and stderr are rotated. By default, they aren't rotated,
	// but the configurations that ship with Mezzo set a size.
	MaxOutputSize int64
	// MaxOutputFiles is how many rotated files of stdout and of stderr to keep, up to 100.
	MaxOutputFiles int

	// EffectiveCapabilities are the Linux capabilities for tasks that don't request any. By default, root in an image gets
	// Docker's default capabilities, and a task without an image keeps those of its user. See docs/reference/containers.md.
	//
	// It's nil if not set.
	EffectiveCapabilities []string
	// BoundingCapabilities are the Linux capabilities that any task can request, whatever its user. No container gets a capability
	// outside this list. If the list has CHOWN, DAC_OVERRIDE, FOWNER, SETFCAP, SETGID or SETUID, any user can become root on the
	// machine. By default, only a task that's allowed to be root on the machine can request more than Docker's default capabilities.
	//
	// It's nil if not set.
	BoundingCapabilities []string
	// SeccompConfigDir is the folder with seccomp profiles, in Docker's JSON format.
	SeccompConfigDir string
	// SeccompProfileName is the seccomp profile for tasks that don't request one. By default, tasks with an image get Docker's profile.
	SeccompProfileName string
	// SandboxDirectory is where a container with an image sees its sandbox. By default, it's /mnt/mesos/sandbox, and `C:\mesos\sandbox`
	// on Windows.
	SandboxDirectory string
	// NoNewPrivs keeps programs such as sudo from giving tasks more privileges.
	NoNewPrivs bool
	// DockerCapabilities adds AUDIT_WRITE, MKNOD and NET_RAW to the default capabilities of containers with an image.
	DockerCapabilities bool
	// UnprivilegedLowPorts lets every user in a task's own network use ports below 1024. Beware that NFS servers trust those ports.
	UnprivilegedLowPorts bool
	// HideSyslog hides journald's sockets, and therefore /dev/log, from tasks that have no image and don't run as root.
	HideSyslog bool
	// PrivateFiles gives a non-root task without an image its own /tmp and /var/tmp, which count toward the task's disk
	// usage. If the task runs as the user nobody, the machine's files are also read-only. See docs/reference/containers.md.
	PrivateFiles bool
	// SeccompWithoutImage also gives Docker's seccomp profile to tasks that have no image and aren't root.
	SeccompWithoutImage bool
	// UserNamespaces runs every task that has an image in a user namespace. See docs/users.md.
	UserNamespaces bool
	// UserNamespaceFirstID is the first of the user and group IDs that user namespaces use on the machine.
	UserNamespaceFirstID int
	// DefaultContainerShmSize is the size of a container's /dev/shm. By default, it's half of the memory.
	DefaultContainerShmSize int64
	// DisallowSharingAgentIPCNamespace refuses tasks that want to share the machine's IPC namespace and /dev/shm.
	DisallowSharingAgentIPCNamespace bool
	// DisallowSharingAgentPIDNamespace refuses tasks that want to see all processes of the machine.
	DisallowSharingAgentPIDNamespace bool
	// DefaultContainerInfo is a Mesos ContainerInfo in JSON, for tasks that have none. For example, to keep each task's /tmp in
	// its sandbox: `jsonencode({ type = "MESOS", volumes = [{ container_path = "/tmp", host_path = "tmp", mode = "RW" }] })`.
	DefaultContainerInfo string
	// AllowedDevices are devices that every container can use besides the safe defaults, as in ["/dev/fuse"]. A folder, such as
	// "/dev/infiniband", stands for the devices that it has when the agent starts.
	AllowedDevices []string
	// HostPathVolumeForceCreation lists folders in which the agent creates a volume's missing host_path. Root owns the new path.
	HostPathVolumeForceCreation []string
}

// TLS is a tls block. Its files are in PEM format.
type TLS struct {
	// CertFile is the daemon's certificate. It must be valid for both server and client authentication, and include the
	// host name or address that others connect to.
	CertFile string
	// KeyFile is the certificate's private key.
	KeyFile string
	// CAFile is the certificate of the CA that signed the masters' and agents' certificates.
	CAFile string
	// RequireClientCertificate refuses HTTP clients without a certificate.
	RequireClientCertificate bool
	// Renew lets a master issue and renew its own certificate, using the CA that `mezzo cluster init` put in the
	// registry. The master must be able to write cert_file, key_file and ca_file, and creates them if they're missing.
	Renew bool
	// Hosts are extra names and addresses, such as a load balancer's, for the certificate that `renew` issues. That certificate also
	// has the master's advertised address, and keeps its earlier names. To drop a name, delete the file that `cert_file` points to.
	Hosts []string

	joined bool
	where  where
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
		MaxAgentShare:                   map[string]int{},
		MaxCompletedFrameworks:          50,
		MaxCompletedTasksPerFramework:   1000,
		MaxUnreachableTasksPerFramework: 1000,
		MaxAgentsPerCertificate:         20,
		JoinCertificateLifetime:         30 * 24 * time.Hour,
		AuditSize:                       audit.DefaultSize,
		BackupInterval:                  12 * time.Hour,
		BackupSize:                      20 << 30,
		BackupResticRetention:           30 * 24 * time.Hour,
		IdentityTokenLifetime:           30 * time.Minute,
		IdentityKeyLifetime:             7 * 24 * time.Hour,
		SessionLifetime:                 12 * time.Hour,
		RootSubmissions:                 true,
	}
}

func newAgent() *Agent {
	return &Agent{
		Listen:                        "127.0.0.1:5051",
		DefaultRole:                   "*",
		KillGracePeriod:               3 * time.Second,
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
