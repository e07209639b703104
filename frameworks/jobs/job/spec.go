// Package job has what users ask the scheduler to run (Spec), and what has become of it (State). It does no I/O, and imports
// nothing else of the scheduler. docs/reference/job-file.md is generated from the comments on the fields of Spec.
package job

import (
	"slices"
	"strings"
	"time"
)

// Type says how many instances a job has, and for how long.
type Type string

// The types of jobs.
const (
	Service Type = "service" // Count instances, replaced when they end
	System  Type = "system"  // like a service, with one instance on every matching agent
	Batch   Type = "batch"   // Count instances that run to their end, once or on a schedule
)

// Duration is a text like "1m30s". The empty one means the default.
type Duration string

// Value returns the duration, or 0 if it's invalid.
func (d Duration) Value() time.Duration {
	v, _ := time.ParseDuration(string(d))
	return v
}

// Spec describes a job. After Normalize, only Autoscale, Cron and the pointers in Task can be nil.
type Spec struct {
	// Name is a path, such as "web" or "shop/db".
	Name string `json:"name" hcl:"name,label"`
	// Type says how the job runs. A "service" is kept running. A "system" job is a service with one instance on every matching agent,
	// new ones included. A "batch" job runs to its end.
	Type Type `json:"type,omitempty" hcl:"type,optional"`
	// Count is the number of instances, up to 10,000. An array can have 1,000,000.
	Count *int `json:"count,omitempty" hcl:"count,optional"`
	// FitMachines lowers the count of a service to the number of machines that can run it, so the service grows as machines join.
	// A lost machine still counts while it has an instance's local volume. See docs/clustered.md#where-members-run.
	FitMachines bool `json:"fit_machines,omitempty" hcl:"fit_machines,optional"`
	// MaxParallel makes a batch job an array, of which this many instances run at once. With a count above 10,000, that is the default.
	// See docs/batch-jobs.md#arrays.
	MaxParallel int `json:"max_parallel,omitempty" hcl:"max_parallel,optional"`
	// After names jobs that must be deployed, or have succeeded, before this one starts or is updated.
	After []string `json:"after,omitempty" hcl:"after,optional"`
	// AfterStart is like `after`, but waits only until an instance of each job has started, whether it's healthy or not.
	AfterStart []string `json:"after_start,omitempty" hcl:"after_start,optional"`
	// Dependencies have more settings for the jobs in `after` and `after_start`.
	Dependencies []Dependency `json:"dependency,omitempty" hcl:"dependency,block"`
	// Aliases are more host names by which the jobs of its group find this one, on the network "cluster". They can have underscores and
	// dots. Changing them restarts nothing. See docs/service-discovery.md#groups-and-aliases.
	Aliases []string `json:"aliases,omitempty" hcl:"aliases,optional"`
	// Rebalance moves the instances of a service, one at a time, if there is a better place, such as a new machine.
	Rebalance bool `json:"rebalance,omitempty" hcl:"rebalance,optional"`
	// AtMostOne keeps a service from ever running two copies of an instance. A replacement starts only after the old instance has ended,
	// so it waits while that one's machine is cut off. See docs/jobs.md#run-at-most-one-copy.
	AtMostOne bool `json:"at_most_one,omitempty" hcl:"at_most_one,optional"`
	// Gang starts all instances of a batch job together, or none. If one fails, all start again. See docs/gangs.md.
	Gang bool `json:"gang,omitempty" hcl:"gang,optional"`
	// Priority orders the team's queue, from -1000 to 1000. The highest comes first.
	Priority int `json:"priority,omitempty" hcl:"priority,optional"`
	// Preemptible lets jobs with a higher priority stop the instances of this batch job. They have `kill_timeout` to save their work, and
	// return to the queue without using a retry. The job may also borrow room that other teams lend, until they need it.
	Preemptible bool `json:"preemptible,omitempty" hcl:"preemptible,optional"`
	// KeepImageVolumes gives a service an anonymous volume for each VOLUME of its image, as under Docker. Otherwise, what an instance
	// writes there is lost when it's replaced.
	KeepImageVolumes bool `json:"keep_image_volumes,omitempty" hcl:"keep_image_volumes,optional"`
	// SurviveOOM lets an instance go on if the kernel kills one of its processes at the memory limit, unless that is the main one, as
	// under Docker. Changing it restarts nothing, so it applies to the instances that start later.
	SurviveOOM bool `json:"survive_oom,omitempty" hcl:"survive_oom,optional"`
	// Preview makes the job part of a throwaway copy. A deployer who has made the copy may remove it, and `mezzo job stop --purge --volumes`
	// deletes the local volumes that no other job has used. It can't change. See docs/compose.md#previews.
	Preview bool `json:"preview,omitempty" hcl:"preview,optional"`
	// PreviewOf is the project that a preview copies. Its group admits no other project's preview, and its schedules are off by default.
	PreviewOf string `json:"preview_of,omitempty" hcl:"preview_of,optional"`
	// Meta has your own notes. Changing it restarts nothing. The key "marathon" is reserved.
	Meta map[string]string `json:"meta,omitempty" hcl:"meta,optional"`

	// Task is what each instance runs. Changing it replaces the instances. Further blocks, each with a name, add init steps and sidecars.
	Task Task `json:"task" hcl:"task,block"`
	// Constraints are rules that must hold for an instance's agent. Changing them replaces the instances.
	Constraints []Constraint `json:"constraint,omitempty" hcl:"constraint,block"`
	// Affinities are preferences for agents.
	Affinities []Constraint `json:"affinity,omitempty" hcl:"affinity,block"`
	// Spread names attributes, such as "rack". The instances are spread evenly over their values, as far as there is room.
	Spread []string `json:"spread,omitempty" hcl:"spread,optional"`
	// Routes bring requests from outside the cluster to the job, through the front door. See docs/front-door.md.
	Routes []Route `json:"route,omitempty" hcl:"route,block"`
	// Update says how instances are replaced.
	Update *Update `json:"update,omitempty" hcl:"update,block"`
	// Restart says what happens when instances fail.
	Restart *Restart `json:"restart,omitempty" hcl:"restart,block"`
	// Autoscale lets the count of a service follow its use of CPUs or memory.
	Autoscale *Autoscale `json:"autoscale,omitempty" hcl:"autoscale,block"`
	// Cron repeats a batch job.
	Cron *Cron `json:"cron,omitempty" hcl:"cron,block"`
	// Parameters make a batch job run only through `mezzo job dispatch`. Each is an environment variable of the task.
	Parameters []Parameter `json:"parameter,omitempty" hcl:"parameter,block"`

	// Roles are the roles whose reservations the instances of a service can use. With "*", they can also use what the team's other jobs can.
	Roles []string `json:"roles,omitempty" hcl:"roles,optional"`
	// KillFirst says which of equally healthy instances end first: "youngest", "oldest", or by default those with the highest index.
	KillFirst string `json:"kill_first,omitempty" hcl:"kill_first,optional"`

	// ReserveIn is the role of the reservations for Task.Persistent. The scheduler sets it.
	ReserveIn string `json:"reserve_in,omitempty"`
	// ImageVolumePrefix begins the names of the volumes for KeepImageVolumes. The scheduler sets it, unless the team may have no volumes.
	ImageVolumePrefix string `json:"image_volume_prefix,omitempty"`
	// DispatchOf is the job that this one was dispatched from. The defaults of its Parameters are then their values.
	DispatchOf string `json:"dispatch_of,omitempty"`
	// PreviewBy is who has made the preview. The scheduler sets it.
	PreviewBy string `json:"preview_by,omitempty"`
	// Person is set for a personal job, which only this person and the team's owners may change or enter. The scheduler sets it.
	Person string `json:"person,omitempty"`
	// OneOff marks a batch job that somebody waits for, as with `mezzo job exec-once`. Its command never starts twice, and the scheduler
	// purges it some minutes after its end, together with the local volumes whose names end with the last part of the job's name.
	OneOff bool `json:"one_off,omitempty"`
	// Leased makes a one-off job fail when its client stops renewing its lease. `mezzo run` sets it.
	Leased bool `json:"leased,omitempty"`
	// HostNetwork keeps the default network from applying. The scheduler sets it for the network "host".
	HostNetwork bool `json:"host_network,omitempty"`
}

// AppKey is where Meta has the definition of a job that was submitted through Marathon's API.
const AppKey = "marathon"

// Task is what each instance runs. Changing it replaces the instances.
type Task struct {
	// Name tells a main task from its companions. It's empty without any.
	Name string `json:"name,omitempty"`
	// Command is a line of shell.
	Command string `json:"command,omitempty" hcl:"command,optional"`
	// Args are a program and its arguments, instead of `command`. With an image, they replace its CMD.
	Args []string `json:"args,omitempty" hcl:"args,optional"`
	// Entrypoint replaces the image's ENTRYPOINT, and drops its CMD. `args` follow it. With [""], the image has no ENTRYPOINT.
	Entrypoint []string `json:"entrypoint,omitempty" hcl:"entrypoint,optional"`
	// WorkingDir is an absolute path that replaces the image's WORKDIR.
	WorkingDir string `json:"working_dir,omitempty" hcl:"working_dir,optional"`
	// Hostname is the host name in the container. The task needs a network other than the agent's. In a job with parameters,
	// "{id}" gives each dispatch its ID as the host name, which the job's other dispatches and its head can resolve.
	Hostname string `json:"hostname,omitempty" hcl:"hostname,optional"`
	// User is a name, a number or UID:GID. By default, it's the `user` in the team's configuration, or else the image's USER or root.
	// Without either, it's the team's default user.
	User string `json:"user,omitempty" hcl:"user,optional"`
	// Env has environment variables.
	Env map[string]string `json:"env,omitempty" hcl:"env,optional"`
	// Labels are the task's labels, which policies and plugins can read.
	Labels map[string]string `json:"labels,omitempty" hcl:"labels,optional"`
	// EnvAliases gives more names to variables that the scheduler sets, as in { RANK = "MEZZO_INDEX" }.
	EnvAliases map[string]string `json:"env_aliases,omitempty" hcl:"env_aliases,optional"`
	// MemberEnv has variables that differ for each index of a service. In their values, `{name}` is the index's lasting name in DNS,
	// `{index}` counts from 0, and `{number}` from 1. In `args`, `$(VARIABLE)` stands for one of these variables, or for that of a
	// `peers` block. See docs/clustered.md.
	MemberEnv map[string]string `json:"member_env,omitempty" hcl:"member_env,optional"`
	// Peers are variables that list all indexes of a service.
	Peers []Peers `json:"peers,omitempty" hcl:"peers,block"`
	// NoAddressEnv leaves out the variables HOST, PORT, PORTS, PORT0, PORT_NAME and so on, for a program to which they mean something else.
	// `env_aliases` can still name them.
	NoAddressEnv bool `json:"no_address_env,omitempty" hcl:"no_address_env,optional"`

	// CPUs is how many CPUs each instance gets.
	CPUs float64 `json:"cpus,omitempty" hcl:"cpus,optional"`
	// Mem is the memory, in MB.
	Mem float64 `json:"mem,omitempty" hcl:"mem,optional"`
	// Disk is the disk space, in MB.
	Disk float64 `json:"disk,omitempty" hcl:"disk,optional"`
	// GPUs is the number of GPUs. In a job file, a number below 1, such as 0.25, asks for a part of one GPU. See docs/gpus.md#share-a-gpu.
	GPUs int `json:"gpus,omitempty" hcl:"gpus,optional"`
	// GPUFraction is a part of one GPU, from 0.001 to 0.999, instead of whole GPUs. A job file has it in `gpus`.
	GPUFraction float64 `json:"gpu_fraction,omitempty"`
	// Resources are other resources of the agents that the task needs, by name, as in { licenses = 1 }.
	Resources map[string]float64 `json:"resources,omitempty" hcl:"resources,optional"`
	// Revocable names the resources to borrow from what other tasks leave unused, as in ["cpus", "mem"]. When they are needed again, the
	// instance ends at once, and starts again without using a retry. See docs/configure.md#oversubscription.
	Revocable []string `json:"revocable,omitempty" hcl:"revocable,optional"`
	// Limits let the task use more than its `cpus` and `mem` while the machine has some to spare, as in { cpus = 4, mem = 2048 }. 0 means no
	// limit. By default, the limits are what the task gets.
	Limits map[string]float64 `json:"limits,omitempty" hcl:"limits,optional"`

	// Image is the container image. See docs/images.md.
	Image string `json:"image,omitempty" hcl:"image,optional"`
	// Build makes `mezzo job run` build the image on your machine. If the task also has an `image`, it does so only with `--build`.
	// See docs/images.md#build-an-image.
	Build *Build `json:"build,omitempty" hcl:"build,block"`
	// ImageDigest is what the tag of Image means for this version. The scheduler sets it. It keeps a value that you send only if a stored
	// version has it for the same image.
	ImageDigest string `json:"image_digest,omitempty"`
	// ForcePull asks the registry for the tag's newest image each time you run or restart the job, and for each run of a job with `cron`
	// or parameters. See docs/images.md#deploy-a-new-image-under-the-same-tag.
	ForcePull bool `json:"force_pull,omitempty" hcl:"force_pull,optional"`
	// Privileged runs a privileged container, as in Docker. It needs an image.
	Privileged bool `json:"privileged,omitempty" hcl:"privileged,optional"`
	// ImageUser says whether the image's USER and accounts apply. By default, they do, except in older jobs. With false, the task runs
	// like one without an image, with the machine's IDs.
	//
	// For the default, see Version.ImageDefaults.
	ImageUser *bool `json:"image_user,omitempty" hcl:"image_user,optional"`
	// ImageHealthCheck says whether the image's HEALTHCHECK is the health check. By default, it is for services and system jobs that
	// have no `health` block, and no `ready` block with a command or a path, except in older jobs.
	ImageHealthCheck *bool `json:"image_health_check,omitempty" hcl:"image_health_check,optional"`
	// ImageReady makes the image's HEALTHCHECK work as under Docker: while it fails, the instance isn't ready, but is never killed.
	ImageReady *ImageReady `json:"image_ready,omitempty" hcl:"image_ready,block"`
	// Seccomp is the name of one of the agent's seccomp profiles, or "unconfined" for programs with their own sandbox. By default, it's
	// the agent's profile.
	Seccomp string `json:"seccomp,omitempty" hcl:"seccomp,optional"`
	// TTY gives the task a terminal.
	TTY bool `json:"tty,omitempty" hcl:"tty,optional"`
	// TTYSize is the size with which that terminal starts. `mezzo run -t` sets it.
	TTYSize TTYSize `json:"tty_size,omitzero"`
	// ShareIPC puts the task into its agent's IPC namespace.
	ShareIPC bool `json:"share_ipc,omitempty" hcl:"share_ipc,optional"`
	// ShmSize is the size of /dev/shm, in MB.
	ShmSize uint32 `json:"shm_size,omitempty" hcl:"shm_size,optional"`
	// Ulimits are limits of the task's processes, as NAME=SOFT:HARD or NAME=BOTH, such as ["nofile=65536", "memlock=-1"]. Sizes are in
	// bytes, and -1 means no limit. By default, the task has the agent's.
	Ulimits []string `json:"ulimits,omitempty" hcl:"ulimits,optional"`
	// DockerParameters are options of `docker run`, such as ["shm-size=1g"]. They need an image.
	DockerParameters []string `json:"docker_parameters,omitempty" hcl:"docker_parameters,optional"`
	// Networks are the networks to join. Ports are forwarded to the first. ["host"] is the agent's own network. By default, a task joins its
	// team's default_network. If the team has none, a task with an image joins the scheduler's, and any other task uses the agent's.
	// See docs/networks.md.
	Networks []string `json:"networks,omitempty" hcl:"networks,optional"`
	// ClusterNetwork says that "cluster" in Networks is Mezzo's own network, and not a CNI network of that name. The scheduler sets it.
	ClusterNetwork bool `json:"cluster_network,omitempty"`
	// NetworkLabels are labels for the plugins of `networks`, by network, as in { overlay = { zone = "web" } }.
	NetworkLabels map[string]map[string]string `json:"network_labels,omitempty" hcl:"network_labels,optional"`
	// PrivateNetworks limit which of the team's jobs the task is connected to. They put the task on the network "cluster".
	PrivateNetworks []PrivateNetwork `json:"private_network,omitempty" hcl:"private_network,block"`

	// Ports are the ports that each instance listens on. Unless a port is private, it's published on the instance's agent.
	Ports []Port `json:"port,omitempty" hcl:"port,block"`
	// Expose opens ports to other teams. It puts the task on the network "cluster".
	Expose []Exposure `json:"expose,omitempty" hcl:"expose,block"`
	// Routed has the Route.Port of each route, sorted and without repeats. Normalize sets it, so that a route to another port replaces
	// the instances, and other changes of routes don't.
	Routed []string `json:"routed,omitempty"`
	// FrontDoor makes the task a front door, which serves the routes of all teams. By default, only administrators may do that.
	FrontDoor *FrontDoor `json:"front_door,omitempty" hcl:"front_door,block"`
	// Fetch downloads a file into the sandbox.
	Fetch []Fetch `json:"fetch,omitempty" hcl:"fetch,block"`
	// Uploads are folders or files of your machine that are sent with the job. See docs/images.md#send-a-folder-with-a-job.
	Uploads []Upload `json:"upload,omitempty" hcl:"upload,block"`
	// Volumes are mounted at their paths.
	Volumes []Volume `json:"volume,omitempty" hcl:"volume,block"`
	// Persistent volumes are folders on reserved disk space that each instance of a service has for itself. They can't change.
	Persistent []Persistent `json:"persistent,omitempty" hcl:"persistent,block"`
	// SharedDir is where the task has the folder that a job's tasks share, if there are several. By default, it's /shared with an image, and
	// otherwise "shared" in the sandbox.
	SharedDir string `json:"shared_dir,omitempty" hcl:"shared_dir,optional"`
	// Containers are the task's companions if they have a Lifecycle, with the init steps first. Otherwise, they make the task a pod.
	Containers []Container `json:"containers,omitempty"`
	// Secrets are those of the team that the task gets.
	Secrets []Secret `json:"secret,omitempty" hcl:"secret,block"`
	// Identities are tokens with which the task proves its team and job to other services.
	Identities []Identity `json:"identity,omitempty" hcl:"identity,block"`
	// Dispatches makes the job a head: its main task gets a token with which it can start and stop dispatches of these
	// jobs, its workers. They must have `parameter` blocks. See docs/workers.md.
	Dispatches []string `json:"dispatches,omitempty" hcl:"dispatches,optional"`
	// Files has the contents of read-only files, by their path in the sandbox or the image. Their mode is 0444, or 0400 in older jobs.
	Files map[string]string `json:"files,omitempty" hcl:"files,optional"`
	// FileBlocks are more files, which can have a mode, or be templates.
	FileBlocks []File `json:"file,omitempty" hcl:"file,block"`

	// Health checks replace an instance that keeps failing them. The agent runs the first one. The scheduler runs the others, so they
	// can't be commands, and it must be able to reach the port.
	Health []Check `json:"health,omitempty" hcl:"health,block"`
	// Ready keeps requests away from an instance while it fails, and never kills. The agent runs it. A service without checks is ready
	// when its first port accepts connections, unless that is a UDP port.
	Ready *Check `json:"ready,omitempty" hcl:"ready,block"`
	// NoPortCheck lets an instance be ready and get requests even if nothing listens on its first port. Its own checks still apply.
	NoPortCheck bool `json:"no_port_check,omitempty" hcl:"no_port_check,optional"`
	// Watch is a check whose result is only reported, in Instance.Watched. The agent runs it in place of Ready.
	Watch *Check `json:"watch,omitempty"`
	// KillTimeout is the time between the stop signal and SIGKILL.
	KillTimeout Duration `json:"kill_timeout,omitempty" hcl:"kill_timeout,optional"`
}

// Fetch is a file to download into the sandbox.
type Fetch struct {
	URI string `json:"uri" hcl:"uri,label"`
	// File is the file's name in the sandbox. By default, it's the last part of the URI.
	File string `json:"file,omitempty" hcl:"file,optional"`
	// Extract unpacks an archive.
	Extract bool `json:"extract,omitempty" hcl:"extract,optional"`
	// Executable makes the file executable.
	Executable bool `json:"executable,omitempty" hcl:"executable,optional"`
	// Cache keeps the download in the agent's cache.
	Cache bool `json:"cache,omitempty" hcl:"cache,optional"`
}

// File is a read-only file in the container.
type File struct {
	Path string `json:"path" hcl:"path,label"`
	// Content is the file's text.
	Content string `json:"content" hcl:"content,optional"`
	// Mode is the file's permissions, up to "0777". By default, they're as for `files`. The file is read-only, and belongs to the task's
	// user.
	Mode Mode `json:"mode,omitempty" hcl:"mode,optional"`
	// Owner is the UID:GID that the file has instead, in a task with an image. A template can't have one.
	Owner Owner `json:"owner,omitempty" hcl:"owner,optional"`
	// Template makes `content` an HCL template. `endpoints("web")` lists the ready instances of the team's job web by index, each with its
	// `address`, first `port`, `ports` by name, `index` and `instance`. `masters()` lists the masters, as HOST:PORT.
	// In the team mezzo-monitoring, `front_doors()` lists the addresses of the front doors' metrics. There are also
	// `length(LIST)` and `join(SEPARATOR, LIST)`. A job's templates can make 64 KiB. See docs/service-discovery.md#templates.
	Template bool `json:"template,omitempty" hcl:"template,optional"`
	// OnChange is what happens when a template's result changes. "restart" replaces the instances, as in a rolling update. "none" replaces
	// the file in the running ones, and "signal" also sends `signal`. By default, it's "signal" with a `signal`, "none" for a batch job, and
	// otherwise "restart".
	OnChange string `json:"on_change,omitempty" hcl:"on_change,optional"`
	// Signal is "SIGHUP", which is the default, "SIGUSR1", "SIGUSR2" or "SIGWINCH". The command gets it, or if that doesn't handle it, its
	// nearest descendants that do.
	Signal string `json:"signal,omitempty" hcl:"signal,optional"`
	// Base64 replaces `content` for a file that isn't UTF-8 text.
	Base64 string `json:"content_base64,omitempty" hcl:"content_base64,optional"`
}

// Secret puts one of the team's secrets into a variable or a file, or uses it to pull the image.
type Secret struct {
	Name string `json:"name" hcl:"name,label"`
	// Env is the variable that gets the value. Set one of `env`, `file` and `pull`.
	Env string `json:"env,omitempty" hcl:"env,optional"`
	// File is the path of a file that gets the value.
	File string `json:"file,omitempty" hcl:"file,optional"`
	// Pull uses the value, a config.json of Docker, to pull the image. It replaces the team's login from `mezzo image login`.
	Pull bool `json:"pull,omitempty" hcl:"pull,optional"`
	// Mode is the permissions of `file`. By default, only the task's user can read it.
	Mode Mode `json:"mode,omitempty" hcl:"mode,optional"`
	// Owner is the UID:GID of `file`, for a task with an image. By default, the file belongs to the task's user.
	Owner Owner `json:"owner,omitempty" hcl:"owner,optional"`
	// Plugin takes the value from the agent's secret plugin, not from the scheduler. A change then needs `mezzo job restart`.
	Plugin bool `json:"plugin,omitempty" hcl:"plugin,optional"`
	// Key chooses one value of a secret that has several, as in Vault. It needs `plugin`.
	Key string `json:"key,omitempty" hcl:"key,optional"`
	// Repository replaces `env`, `file` and `pull` in the scheduler's own tasks for backups. They get all variables that the value has.
	Repository bool `json:"repository,omitempty"`
}

// Check runs Command, or requests Path from Port, or only connects to Port.
type Check struct {
	// Command is a line of shell, instead of `port` and `path`. It passes if it exits with 0.
	Command string `json:"command,omitempty" hcl:"command,optional"`
	// Args are a program and its arguments, instead of `command`, for an image without a shell.
	Args []string `json:"args,omitempty" hcl:"args,optional"`
	// Port is the name of one of the task's ports, or the number of a port in the task's container, which needs no `port` block. By
	// default, it's the task's first port, or else that of the job's first route.
	Port string `json:"port,omitempty" hcl:"port,optional"`
	// Path is what to request with HTTP. Status 200 to 399 passes. Without a path, the check only connects.
	Path string `json:"path,omitempty" hcl:"path,optional"`
	// Interval is the time between attempts.
	Interval Duration `json:"interval,omitempty" hcl:"interval,optional"`
	// StartInterval replaces the `interval` of a ready check until it has passed once.
	StartInterval Duration `json:"start_interval,omitempty" hcl:"start_interval,optional"`
	// Timeout is how long an attempt may take.
	Timeout Duration `json:"timeout,omitempty" hcl:"timeout,optional"`
	// HTTPS makes the check use HTTPS.
	HTTPS bool `json:"https,omitempty" hcl:"https,optional"`
	// Grace is how long a start may take before failures of a health check count.
	Grace Duration `json:"grace,omitempty" hcl:"grace,optional"`
	// Failures is how many failures of a health check in a row kill the instance.
	Failures int `json:"failures,omitempty" hcl:"failures,optional"`
	// Statuses are those that pass a ready check. By default, they're 200 to 399.
	Statuses []int `json:"statuses,omitempty" hcl:"statuses,optional"`
	// Loopback sends the check to 127.0.0.1 in the task's network. By default, it goes to the address that clients get: the container's
	// in its first network, or else the agent's.
	Loopback bool `json:"loopback,omitempty" hcl:"loopback,optional"`
	// Number replaces `port` with any port in the task's network. Only the agent can run such a check.
	Number int `json:"number,omitempty" hcl:"number,optional"`
	// IPv6 sends a health check to ::1. Only the agent can run such a check.
	IPv6 bool `json:"ipv6,omitempty" hcl:"ipv6,optional"`

	// AtAddress sends the agent's check to the container's address or the agent's host name, as Marathon does.
	AtAddress bool `json:"at_address,omitempty"`
}

// IsCommand reports whether the check runs a program.
func (c *Check) IsCommand() bool { return c.Command != "" || len(c.Args) > 0 }

// OnlyOnAgent reports whether the scheduler can't run the check. It connects to nothing but the ports that an instance was given.
func (c *Check) OnlyOnAgent() bool { return c.IsCommand() || c.Number != 0 || c.IPv6 || c.Loopback }

// Constraint is a rule about an attribute of agents, or their "hostname", "region" or "zone". It has one condition.
type Constraint struct {
	Attribute string `json:"attribute" hcl:"attribute,label"`
	// Is requires this value.
	Is string `json:"is,omitempty" hcl:"is,optional"`
	// Like is a regular expression that must match the whole value.
	Like string `json:"like,omitempty" hcl:"like,optional"`
	// Unlike is a regular expression that must not match the whole value.
	Unlike string `json:"unlike,omitempty" hcl:"unlike,optional"`
	// MaxPer is the most instances for each value. Old instances count until they have ended, so an update without a spare agent waits,
	// unless it's a rolling one with max_unavailable.
	MaxPer int `json:"max_per,omitempty" hcl:"max_per,optional"`
	// GroupBy divides the instances evenly over all values, of which there are at least this many. Old instances don't count.
	GroupBy int `json:"group_by,omitempty" hcl:"group_by,optional"`
	// Same keeps all instances at one value, whichever it is. Old instances don't count.
	Same bool `json:"same,omitempty" hcl:"same,optional"`
	// Weight is the strength of an affinity, from -100 to 100. Agents with a negative sum are used last.
	Weight int `json:"weight,omitempty" hcl:"weight,optional"`
}

// The strategies of updates.
const (
	Rolling   = "rolling"
	Canary    = "canary"
	BlueGreen = "blue-green"
)

// Update says how instances are replaced.
type Update struct {
	// Strategy is "rolling", "canary" or "blue-green". A canary update first adds a few instances that get requests. A blue-green update
	// first adds a full set that gets none, and then switches. Both are only for services, and wait for `mezzo job promote`.
	Strategy string `json:"strategy,omitempty" hcl:"strategy,optional"`
	// MaxSurge is how many more instances than `count` there can be. For system jobs, it's 0. A front door is the exception: unless
	// it's 0, each machine's new door starts beside the old one.
	MaxSurge *int `json:"max_surge,omitempty" hcl:"max_surge,optional"`
	// MaxUnavailable is how many fewer than `count` may serve. Raise it if there is no room for another instance. System jobs stop the
	// old instance first, so they get 1 instead of 0.
	MaxUnavailable int `json:"max_unavailable,omitempty" hcl:"max_unavailable,optional"`
	// Canaries is how many instances a canary update adds first.
	Canaries int `json:"canaries,omitempty" hcl:"canaries,optional"`
	// AutoPromote goes on without waiting for `mezzo job promote`.
	AutoPromote bool `json:"auto_promote,omitempty" hcl:"auto_promote,optional"`
	// HealthyFor is how long a new instance must pass its checks before it counts. Raise it if they can pass just before a crash.
	HealthyFor Duration `json:"healthy_for,omitempty" hcl:"healthy_for,optional"`
	// Drain is the time between taking an instance out of discovery and stopping it.
	Drain Duration `json:"drain,omitempty" hcl:"drain,optional"`
	// Deadline is how long an update can go without progress before it fails. "0s" means no limit.
	Deadline Duration `json:"deadline,omitempty" hcl:"deadline,optional"`
	// MaxFailures is the number of failed new instances at which an update fails. 0 means no limit.
	MaxFailures *int `json:"max_failures,omitempty" hcl:"max_failures,optional"`
	// AutoRollback goes back to the last version that was deployed completely when an update fails. Otherwise, the update stops where it
	// is.
	AutoRollback *bool `json:"auto_rollback,omitempty" hcl:"auto_rollback,optional"`
}

// Restart says what happens when instances fail.
type Restart struct {
	// When says which instances of a service are replaced. By default, it's "always". With "failure", an instance that exits with 0 has
	// finished, and isn't replaced.
	When string `json:"when,omitempty" hcl:"when,optional"`
	// Delay is the pause before the next launch, if replacements fail within a minute. The first failure is repaired at once.
	Delay Duration `json:"delay,omitempty" hcl:"delay,optional"`
	// Factor is what each further pause is multiplied by.
	Factor float64 `json:"factor,omitempty" hcl:"factor,optional"`
	// MaxDelay is the longest pause.
	MaxDelay Duration `json:"max_delay,omitempty" hcl:"max_delay,optional"`
	// Unreachable is how long to wait after the master has marked an instance's agent as unreachable. An instance that returns later is
	// killed, so both can run for a while. The writer of a volume is always waited for, and so is an instance with `at_most_one`.
	Unreachable Duration `json:"unreachable,omitempty" hcl:"unreachable,optional"`
	// Retries is how often each instance of a batch job can fail, by default never. Losing its machine isn't a failure. For a gang, it counts the failures
	// of all instances, and is 3 by default. A service with when = "failure" can have it, too, and has no limit by default.
	Retries *int `json:"retries,omitempty" hcl:"retries,optional"`
	// MaxFailed is how many indexes of an array can use up their retries while the others go on, up to 1,000. By default, it's 100. The
	// run fails in the end even if only one has.
	MaxFailed *int `json:"max_failed,omitempty" hcl:"max_failed,optional"`
	// Timeout is how long an attempt of a batch job may run. "0s" means no limit. A short one lets the job pass others in the queue.
	Timeout Duration `json:"timeout,omitempty" hcl:"timeout,optional"`
}

// Parameter is a value that each dispatch of a job can choose.
type Parameter struct {
	Name string `json:"name" hcl:"name,label"`
	// Default is the value if a dispatch has none. Without it, the parameter is required.
	Default *string `json:"default,omitempty" hcl:"default,optional"`
}

// PortIndex returns the position of a port in Ports, or -1. The empty name means the first port.
func (t *Task) PortIndex(name string) int {
	return slices.IndexFunc(t.Ports, func(p Port) bool { return p.Name == name || name == "" })
}

// DNSName returns a job's name in DNS: db.shop for shop/db.
func DNSName(name string) string {
	parts := strings.Split(name, "/")
	slices.Reverse(parts)
	return strings.Join(parts, ".")
}
