// Package containerizer defines what the agent asks of the code that runs its containers: launch, watch, signal, destroy,
// and recover after a restart. Packages linux (namespaces and isolators) and posix (plain processes) implement it. This
// package imports only the standard library, the SDK's plain types and package kernel, so that the agent's state machine can use it.
package containerizer

import (
	"context"
	"errors"
	"net/netip"
	"runtime"
	"syscall"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/isolator"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
	"github.com/mezzo-cluster/mezzo/sdk/volume"
)

// ErrUnknownContainer is returned for a container that the containerizer doesn't have, or no longer has.
var ErrUnknownContainer = errors.New("unknown container")

// ErrHurried is returned by an Update that has changed the limits, but has stopped waiting for a persistent volume.
var ErrHurried = errors.New("the new limits can't wait")

// Containerizer runs containers. Its methods are safe for concurrent use, but Recover must be called first and only once,
// even when there is nothing to recover.
type Containerizer interface {
	Attacher
	// Recover finds the containers of all checkpoints, and returns their states in the same order. Their events go on from
	// there: Exited and Cleaned also come for containers that have ended, after any limits that they reached while no agent
	// was running; Failed and Cleaned come for those that never started. Recover destroys this instance's containers that
	// have no checkpoint, and leaves those of other instances alone. If it can't find out the state of some container, it
	// returns an error and destroys none.
	Recover(ctx context.Context, checkpoints []Checkpoint) ([]Recovered, error)
	// Launch starts a container and returns at once; events report its progress. To stop a launch, call Destroy: the end
	// of ctx doesn't. After an error nothing was started and no event comes; a container that already has the id isn't
	// affected.
	Launch(ctx context.Context, spec Spec) error
	// Kill sends a signal to the command's process group. It returns ErrUnknownContainer if the command isn't running.
	Kill(ctx context.Context, id string, signal syscall.Signal) error
	// Stop starts a container's grace period: its processes get the image's stop signal or SIGTERM, and Exited comes only when all of them
	// have ended. The caller ends the period with SIGKILL or Destroy. told says that the command already knows that it has to end, so only
	// what it leaves behind gets the signal. Stop returns ErrUnknownContainer if the container isn't running.
	Stop(ctx context.Context, id string, told bool) error
	// Destroy kills all processes of a container and returns at once. Exited follows (or Failed, if the container was still
	// being launched), then Cleaned. If the container has already ended or failed, Destroy confirms instead that the agent
	// has recorded that: it deletes the checkpoint, so the next Recover doesn't report the end again.
	// Destroying an unknown container does nothing.
	Destroy(ctx context.Context, id string)
	// Probe starts one of the probes that a running container was launched with, and returns at once. Probed follows,
	// perhaps after the container's other events. Probing an unknown container does nothing.
	Probe(ctx context.Context, id string, p Probe)
	// Update changes the resources and limits of a container. If its launch hasn't got past the downloads yet, it starts with the new
	// ones, and Update returns at once. Otherwise, Update waits until the container has started, and for the isolators. After
	// that, it waits for persistent volumes, but only until hurry is closed. hurry may be nil.
	Update(ctx context.Context, id string, resources resource.Resources, limits map[string]resource.Limit, hurry <-chan struct{}) error
	// Usage measures what the containers use. Unknown ids are missing from the result.
	Usage(ctx context.Context, ids []string) (map[string]Usage, error)
	// Status returns what is known about the containers. Unknown ids are missing from the result.
	Status(ctx context.Context, ids []string) (map[string]Status, error)
	// Events returns the channel that reports what happens to containers. The order for each container is Started, any
	// number of Limited, Exited, Cleaned; or Failed, Cleaned. The caller must keep reading.
	Events() <-chan Event
	// Close stops watching and closes the events' channel. Containers keep running.
	Close() error
}

// Store keeps one opaque record per container across restarts of the agent. It's called from several goroutines.
type Store interface {
	// Put returns when the record would survive the death of this process, but perhaps not of the machine.
	Put(id string, record []byte) error
	Delete(id string) error
}

// Budget limits the memory that the agent keeps for each principal. It's called from several goroutines, and doesn't block.
type Budget interface {
	// Claim counts bytes if the principal has room for them, and reports whether there was room.
	Claim(principal string, bytes int) bool
	// Charge counts bytes even if there is no room. A negative amount gives them back.
	Charge(principal string, bytes int)
}

// IsolatorInstance is an isolator from the agent's configuration.
type IsolatorInstance struct {
	Name     string // as in the configuration
	Isolator Isolator
	// Launcher is the same isolator if it can start containers, and otherwise nil.
	Launcher Launcher
	// Plugin and Version are recorded with the isolator's handles.
	Plugin, Version string
}

// Isolator is an isolator with all abilities that containerizers use. A call in which the plugin has nothing to do succeeds.
type Isolator interface {
	isolator.Isolator
	isolator.Cleaner
	isolator.Confiner
	isolator.Watcher
	isolator.Updater
	isolator.UsageReader
}

// Accountant is an Isolator that limits what it keeps for each principal.
type Accountant interface {
	// Charge says which principal owns a container. It's called after Recover, whose request doesn't name principals.
	Charge(container, principal string)
}

// VolumePlugin is a volume plugin from the agent's configuration.
type VolumePlugin struct {
	Name string // as in the configuration
	// Drivers returns the drivers that tasks can name to use the plugin. "*" stands for all that no other plugin has.
	Drivers func() []string
	Volumes Volumes
}

// Volumes mounts volumes on this machine. Its methods wait for a plugin that is down until their context ends.
type Volumes interface {
	// Recover is called first. It unmounts what an earlier agent of this instance has left mounted and isn't used.
	Recover(ctx context.Context, instance string, used []string) error
	// Mount returns the volume's path on this machine. A volume that is mounted stays as it is. It sets r.Instance itself.
	Mount(ctx context.Context, r volume.MountRequest) (path string, err error)
	// Unmount does nothing for a volume that isn't mounted.
	Unmount(ctx context.Context, volume string) error
}

// Launcher starts the containers that it claims. Its methods, except Launches and Bug, wait for a plugin that is down until
// their context ends. If one fails with an error that is not final, as Wait does when the plugin is replaced, call it again.
type Launcher interface {
	isolator.Launcher
	// Launches reports whether the plugin can start containers. It's false for a plugin that has never been up.
	Launches() bool
	// Bug counts an answer that breaks the contract, and returns an error that says so.
	Bug(format string, args ...any) error
}

// Checkpoint is a record that was put into the Store and not deleted.
type Checkpoint struct {
	ID     string
	Record []byte
}

// State is the state in which Recover found a container.
type State uint8

const (
	// Unstarted means that the previous agent ended before the container's command ran. It never will.
	Unstarted State = iota
	// Running means that the container is running and being watched.
	Running
	// Ended means that the container ended while no agent was running.
	Ended
)

// String returns the state's name, for logs.
func (s State) String() string {
	switch s {
	case Running:
		return "running"
	case Ended:
		return "ended"
	default:
		return "unstarted"
	}
}

// Recovered is a container that Recover found.
type Recovered struct {
	ID    string
	State State
	Pid   int // of the container's first process, if it's running
	// WaitStatus is the raw wait status of a container that ended: 1280 for exit status 5, 9 for SIGKILL. It's valid only
	// if Known is true. If mezzo-init itself was killed, the status is unknown.
	WaitStatus int
	Known      bool
	Networks   []isolator.NetworkAddresses // as in Started
	NetClass   uint32                      // as in Started
	ImageCheck *ImageCheck                 // as in Started
	Uncovered  string                      // as in Started
	// ImageDigest is as in Started.
	ImageDigest string
}

// Spec describes a container to launch.
type Spec struct {
	ID        string // never used before on this agent; letters, digits, '-', '_' and '.'
	Framework string
	Principal string // the framework's, or empty
	Executor  string
	Task      string
	Agent     string // the agent's id, assigned by the master
	Role      string // the role that the resources are allocated to
	// Scheduled says that the container is the task or the executor that these IDs name, so it can have their identity tokens. A container
	// that a client launches through the agent's API only inherits the IDs.
	Scheduled bool

	// Parent is the id of the container that this one is nested in, or empty. The parent may still be launching. A nested
	// container uses its parent's network unless it has Networks. It's destroyed when its parent ends, and its end is reported
	// first. Its Sandbox must not be inside that of a container above it, whose processes could redirect the path.
	Parent string
	// ShareCgroups confines a nested container together with its parent. Limited then comes for the owner of the cgroups.
	ShareCgroups bool
	// Apart hides a nested container's processes from the containers above it, unless it asks to share its parent's PID namespace.
	Apart bool
	// Debug runs the command in the parent itself: with its namespaces, files, environment, limits and rights, and as its user
	// unless User is set. The container has no sandbox, can't be a parent, and ends with the agent.
	Debug bool
	// Idle is for a container without a command, which only holds nested ones. It runs until it's destroyed or gets a signal.
	Idle bool
	// FirstImage is the name of the image of a task group's first task. Isolators can choose the group's runtime by it.
	FirstImage string
	// Stdin lets clients write to the command's standard input, which is empty otherwise.
	Stdin bool
	// Terminal runs the command in a terminal, which clients can always write to; nil for none.
	Terminal *Terminal

	Command Command
	URIs    []URI // fetched into the sandbox before the command starts
	// Probes are those of the task's checks. The launch fails if the container can't have them.
	Probes []Probe
	// ImageCheck adds a probe for the image's HEALTHCHECK, if there is one and the container can have it.
	ImageCheck bool
	// User runs the command and owns the sandbox; empty for the agent's own user. With an image, it can also be a number, or USER:GROUP.
	User string
	// ImageUser replaces User with the image's USER, or with root if the image has none. It needs an Image, and a Trust other than AsUser.
	ImageUser bool
	// Trust is what policy lets the container be on the machine.
	Trust Trust
	// Sandbox is an absolute path. It's made, with its parents, if it doesn't exist.
	Sandbox string
	// Checkpoint, ShutdownGrace and CommandTask appear in the command's environment.
	Checkpoint    bool
	ShutdownGrace time.Duration
	CommandTask   bool
	// Socket is the path of the agent's Unix socket for executors, or empty. The container can connect to it at the same path.
	Socket string

	Resources resource.Resources
	// Limits by resource name (cpus, mem). A missing limit has the site's default.
	Limits map[string]resource.Limit
	// Rlimits for the command. Those that are missing are inherited from the agent.
	Rlimits []Rlimit
	// Labels of the task, for isolators. If a key occurs several times, its last value counts.
	Labels map[string]string
	// Volumes that the container sees; none of them twice.
	Volumes []Volume
	// LocalVolumes are those that no driver mounts.
	LocalVolumes []LocalVolume
	// ImageVolumes are images that the container sees as folders.
	ImageVolumes []ImageVolume
	Linux        Linux
	// Image is what the container's root filesystem is made from; nil to share the machine's.
	Image *Image
	// Networks that isolators connect the container to, none of them twice. Without any, it uses the machine's.
	Networks []isolator.Network
	// Hostname of a container with networks; empty for any.
	Hostname string
}

// LocalVolume is something of the agent's machine that a container sees elsewhere.
type LocalVolume struct {
	// HostPath is a path of the machine, and SandboxPath one in the container's own sandbox, made if it's missing. Secret is the content of
	// a file that only the command's user can read, and that is never on a disk. One of them is set.
	// Memory are the options of an empty folder in memory, such as size=64m.
	HostPath, SandboxPath string
	Secret                []byte
	Memory                []string
	// InParent says that SandboxPath is in the sandbox of the container's parent.
	InParent bool
	// Reference is where Secret is, if it has no value yet.
	Reference *SecretReference
	// Propagation says whether later mounts appear on the other side: private (not), slave (those of the machine in the container) or
	// shared (also those of the container on the machine). It's private if it's empty.
	Propagation string
	// Path and ReadOnly are those of a Volume.
	Path     string
	ReadOnly bool
}

// Image names an image.
type Image struct {
	Name string // such as library/redis:7 or example.com/team/app@sha256:...
	// Appc describes an appc image further; nil for those of Docker and OCI.
	Appc *Appc
	// DockerConfig has the task's own credentials for the registry, in the format of Docker's config.json. If it's empty, the
	// agent's are used.
	DockerConfig string
	Refresh      bool // ask the registry for a newer image, even if the agent has one
	// Digest, ByDigest and LookUp are as in isolator.PrepareImageRequest.
	Digest           string `json:",omitempty"`
	ByDigest, LookUp bool   `json:",omitempty"`
	// ConfigReference is where DockerConfig is, if it has no value yet.
	ConfigReference *SecretReference
	// LikeDocker combines the task's command with the image's as `docker run` does, instead of as Mesos does.
	LikeDocker bool
	// Entrypoint and WorkingDir replace those of the image, unless they're nil or empty.
	Entrypoint *string
	WorkingDir string
	// StopSignal replaces that of the image, unless it's 0.
	StopSignal syscall.Signal
	// ReadOnly keeps the container from changing its root filesystem. The sandbox and volumes aren't part of that.
	ReadOnly bool
	// Groups are more groups for the command's user, by number or by their names in the image.
	Groups []string `json:",omitempty"`
	// Hosts are more lines for /etc/hosts.
	Hosts []Host `json:",omitempty"`
	// Runtime is the OCI runtime that has to start the container, or empty for any.
	Runtime string `json:",omitempty"`
}

// Host is a line of /etc/hosts. The zero Address stands for the agent's.
type Host struct {
	Name    string
	Address netip.Addr
}

// Appc says which of the appc images with a name is wanted: by its ID, if it isn't empty, and by the labels version, os and arch.
type Appc struct {
	ID     string
	Labels map[string]string
}

// ImageVolume is an image that a container sees as a folder. What the container writes there is gone when it ends.
type ImageVolume struct {
	Image Image
	// Path and ReadOnly are those of a Volume.
	Path     string
	ReadOnly bool
}

// Linux is what a container asks for that only Linux has. A nested container shares with its parent instead of the machine.
type Linux struct {
	// Bounding and Effective are capabilities such as CAP_NET_RAW. Nil leaves the choice to the site; an empty list means none.
	Bounding, Effective []string
	// SeccompProfile is the name of a profile. It's empty for the site's. Unconfined means without any.
	SeccompProfile string
	Unconfined     bool
	// ShareIPC uses the machine's IPC namespace and its /dev/shm. Otherwise, the container has its own, of ShmSize bytes, or the site's
	// size if that's 0.
	ShareIPC bool
	ShmSize  uint64
	// SharePID lets the container see and use the processes of the machine.
	SharePID bool
	// Devices are paths of devices that the container needs. The site has to allow them, and then every container has them.
	Devices []string
	// Privileged gives root in a container with an image the rights and the devices of root on the machine.
	Privileged bool
	// NoNewPrivileges keeps setuid programs and file capabilities from giving rights.
	NoNewPrivileges bool
}

// Asks reports whether any field is set.
func (l *Linux) Asks() bool {
	return l.Bounding != nil || l.Effective != nil || l.SeccompProfile != "" || l.Unconfined || l.ShareIPC || l.ShmSize != 0 ||
		l.Privileged || l.SharePID || l.Devices != nil || l.NoNewPrivileges
}

// Command is what a container runs. If Shell is set, that's `/bin/sh -c Value`. Otherwise Value is the program, looked up
// in the command's own PATH, and Arguments is the whole argument vector, starting with the program's name.
type Command struct {
	Shell       bool
	Value       string
	Arguments   []string
	Environment []Variable
}

// Variable is an environment variable.
type Variable struct {
	Name, Value string
	// Secret keeps the variable from everybody but the command and whoever starts it.
	Secret bool
	// Reference is where a secret's value is, if it isn't in Value.
	Reference *SecretReference
}

// URI is something to fetch into the sandbox.
type URI struct {
	Value      string
	Extract    bool   // unpack it if its name is that of an archive
	Executable bool   // make it executable, and don't unpack it
	OutputFile string // path in the sandbox; by default the last element of the URI's path
	Cache      bool   // share the download with other tasks of the same user
}

// Rlimit is a limit of setrlimit(2), with its name from the OCI runtime specification, such as RLIMIT_NOFILE. Unlimited is
// math.MaxUint64.
type Rlimit struct {
	Type       string
	Soft, Hard uint64
}

// Status is what is known about a container.
type Status struct {
	Pid     int // of the container's first process; 0 before it starts
	Started time.Time
	Message string // what the container is waiting for, if anything
	// Image is the name of its image, and ImageDigest the digest of that image or of its index. Both are empty until it has one.
	Image, ImageDigest string
}

// ReportedStatus returns a wait status as the API reports it. On Windows that's the plain exit code, as in Mesos. -1, which stands
// for an unknown status, stays.
func ReportedStatus(status int) int32 {
	if runtime.GOOS == "windows" && status > 0 {
		if signal := status & 0x7f; signal != 0 {
			status = (128 + signal) << 8
		}
		status >>= 8
	}
	return int32(status) //nolint:gosec // large exit codes are negative, as Windows shows them
}
