package isolator

import (
	"context"
	"time"
)

// Ability is an optional feature of a [Launcher]. A plugin declares its abilities with serve.Abilities. The agent uses an
// ability's calls and fields only if the launcher has declared that ability. Otherwise, it refuses tasks that need the ability.
type Ability string

// Abilities that require the launcher to implement an interface.
const (
	// CanInput is for `mezzo attach`, input and terminals. It needs [Attacher].
	CanInput Ability = "input"
	// CanEnter is for `mezzo exec`. It needs [Enterer], and [Attacher] for Resize.
	CanEnter Ability = "enter"
	// CanCheckCommands is for checks that run a command. It needs [Checker].
	CanCheckCommands Ability = "command-checks"
	// CanCheckNetworks is for TCP and HTTP checks. It needs [Checker]. If the launcher lacks this ability, the agent's
	// built-in runtime runs these checks from the network namespace of the container's first process.
	CanCheckNetworks Ability = "network-checks"
	// CanTellState is for reporting each container's state after a restart. It needs [Stater].
	CanTellState Ability = "state"
	// CanMount is for changing the mounts of a running container. It needs [Mounter].
	CanMount Ability = "mounting"
	// CanOpenNetworks means that the launcher can allow every user in a container's network to ping and to listen on
	// ports below 1024. It needs [NetworkOpener]. If the launcher lacks this ability, the built-in runtime grants these
	// permissions instead, in the network namespace of the container's first process.
	CanOpenNetworks Ability = "networks"
	// CanMapUsers is for user namespaces. It needs [IDMapper]. See Confinement.Users.
	CanMapUsers Ability = "user-namespaces"
	// CanLimit means that the launcher itself limits and measures its containers' resources. It needs [Updater] and [UsageReader].
	CanLimit Ability = "limits"
	// CanStoreImages is for pulling and storing images. It needs [ImageStore]. The agent only uses its built-in runtime's
	// store, even for other launchers' containers. Those launchers get the image through Spec.RootFS and Spec.Image.
	CanStoreImages Ability = "images"
	// CanDiscover is for service discovery: job names, and templates that change while a task runs. It needs [FileReplacer], and
	// is only used together with CanEnter. Without CanDiscover, a task gets its usual DNS servers. See LaunchRequest.Resolver.
	CanDiscover Ability = "discovery"
)

// Abilities that require the launcher to honor certain request fields.
const (
	// CanNest is for task groups and nested containers. See Container.Parent, Spec.Idle and Confinement.PIDNamespace. A
	// nested container always uses the same launcher as its parent, and ends when the parent ends.
	CanNest Ability = "nesting"
	// CanGiveGrace is for giving all of a task's processes a grace period in which to exit. See SignalRequest.Grace.
	CanGiveGrace Ability = "grace"
	// CanKeepSecrets is for secrets. The launcher must keep LaunchRequest.Command off the disk. If the launcher also
	// has CanMountVolumes, tasks can have [SecretMount] volumes.
	CanKeepSecrets Ability = "secrets"
	// CanMountVolumes is for mounting a task's volumes. See LaunchRequest.Volumes and Confinement.HiddenInVolumes.
	CanMountVolumes Ability = "volumes"
	// CanRotate is for rotating the files with a task's output. See LaunchRequest.Rotation.
	CanRotate Ability = "rotation"
	// CanHold is for holding the agent's port while the agent is down, so tasks can't take it. See LaunchRequest.Hold. If the
	// launcher lacks this ability, the agent starts an extra process next to each container to hold the port.
	CanHold Ability = "hold"
	// CanDenyRoot is for running as root without root's capabilities. See Confinement.NoRoot. If the launcher lacks
	// this ability, the agent reduces the bounding set instead.
	CanDenyRoot Ability = "no-root"
	// CanBePrivileged is for privileged containers. See Confinement.Privileged.
	CanBePrivileged Ability = "privileged"
	// CanProtectRoot is for a read-only root filesystem. See Confinement.ReadOnlyRoot.
	CanProtectRoot Ability = "read-only-root"
	// CanKeepFilesPrivate is for giving a container its own /tmp even though it has no image. See Confinement.Temporary.
	CanKeepFilesPrivate Ability = "private-files"
	// CanShareMachinePID is for containers that see the machine's processes. See [MachinePID].
	CanShareMachinePID Ability = "machine-pid"
)

// Abilities that need no [Launcher].
const (
	// CanConnectEarly is for downloading in a task's own network. If fetcher_isolation is set and the task has networks, the agent
	// calls Prepare an extra time before it downloads anything, with a Spec that has no image or volumes yet. If the returned plan
	// has the path of a network namespace, the downloads run in that namespace. The usual Prepare call follows later.
	CanConnectEarly Ability = "early-network"
)

// The values of Confinement.PIDNamespace.
const (
	OwnPID     = ""
	MachinePID = "machine"
	ParentPID  = "parent"
	EitherPID  = "either"
)

// SecretMount is the type of a [TaskMount] that is a file in memory.
const SecretMount = "secret"

// Enterer is a Launcher that can run additional commands in its containers for attached clients.
type Enterer interface {
	// Enter runs a command, and returns once the command has exited and its output is written. When the command starts,
	// Enter invokes the callback with the PID of a process that lives as long as the command, or with 0. If Enter fails
	// before invoking the callback, nothing ran. If ctx ends, Enter kills the command.
	Enter(ctx context.Context, r EnterRequest, started func(pid int)) (ExitStatus, error)
	// Inspect returns the container's account files and LaunchRequest.Memo. The agent needs them to run a command as another user.
	Inspect(ctx context.Context, r InspectRequest) (Inspection, error)
}

// Checker is a Launcher that runs checks.
type Checker interface {
	// Check runs a check once. If the check times out or ctx ends, Check kills the command; see [CheckRequest.Within].
	// An error from Check doesn't mean that the container is unhealthy.
	Check(ctx context.Context, r CheckRequest) (CheckResult, error)
}

// Within calls the given function with r.Timeout applied. If the function fails because of that timeout, the result has TimedOut set.
func (r CheckRequest) Within(ctx context.Context, attempt func(context.Context) (CheckResult, error)) (CheckResult, error) {
	limited, stop := context.WithCancel(ctx) // not WithTimeout: a connection could hit that deadline before limited.Err is set
	defer stop()
	if r.Timeout > 0 {
		defer time.AfterFunc(r.Timeout, stop).Stop()
	}
	result, err := attempt(limited)
	if (err != nil || result.Failure != "") && limited.Err() != nil {
		return CheckResult{TimedOut: ctx.Err() == nil}, ctx.Err()
	}
	return result, err
}

// Stater is a Launcher that reports its containers' states. The agent stores a handle for each container, which lets the launcher
// find the container again. If the plugin exits before a container has started, the container may be lost, and Start then fails.
type Stater interface {
	// HandleOf returns the handle of a container that Launch has just created. This handle replaces the one that Prepare returned.
	HandleOf(id string) Handle
	// State returns the containers' states, in request order. Once it reports a command as not started, that command must never start.
	State(ctx context.Context, r StateRequest) ([]State, error)
}

// Mounter is a Launcher that can change the mounts of a running container.
type Mounter interface {
	// ChangeMount mounts or unmounts a folder. It is idempotent.
	ChangeMount(ctx context.Context, r ChangeMountRequest) error
}

// FileReplacer is a Launcher that can change the secret volumes of a running container.
type FileReplacer interface {
	// ReplaceFiles replaces each file atomically, and then sends the signals. It stops at the first signal that no process handles,
	// and returns that signal's name. If a file can't be replaced, it sends no signals and returns sdk.FailedPrecondition.
	ReplaceFiles(ctx context.Context, r ReplaceFilesRequest) (unhandled string, err error)
}

// NetworkOpener is a Launcher that changes the settings of network namespaces.
type NetworkOpener interface {
	// OpenNetwork lets all users in a container's network use ping. If r.LowPorts is set, they can also listen on ports below 1024.
	OpenNetwork(ctx context.Context, r OpenNetworkRequest) error
}

// IDMapper is a Launcher whose containers can have user namespaces.
type IDMapper interface {
	// MapsIDs reports whether a folder can have an ID-mapped mount.
	MapsIDs(ctx context.Context, r MapsIDsRequest) (bool, error)
}

// ImageStore is a Launcher that pulls and keeps images.
type ImageStore interface {
	// OpenImages opens the store and keeps it open until ctx ends. It calls opened() once the store is open, and pulled()
	// after each successful pull, one call at a time. Unless OpenImages is running, the other methods return sdk.Unavailable.
	OpenImages(ctx context.Context, r OpenImagesRequest, opened func(), pulled func(took time.Duration)) error
	// PrepareImage creates a view of an image: a mount for one container's use. The store keeps the image and the view until ReleaseImages,
	// even across restarts. A repeated call replaces the view. The callback gets progress messages for the task's user, one line at a time.
	PrepareImage(ctx context.Context, r PrepareImageRequest, progress func(line string)) (PreparedImage, error)
	// ReleaseImages removes what PrepareImage created for a container, including the container's writes. It succeeds if nothing is left.
	ReleaseImages(ctx context.Context, r ReleaseImagesRequest) error
	// PruneImages removes the images that no container uses.
	PruneImages(ctx context.Context, r PruneImagesRequest) error
}

const coreDumped = 0x80

// ExitOf converts a raw Unix wait status to an ExitStatus.
func ExitOf(waitStatus int) ExitStatus {
	return ExitStatus{Code: uint32(waitStatus >> 8), Signal: waitStatus & 0x7f, CoreDumped: waitStatus&coreDumped != 0, Known: true} //nolint:gosec // 32 bits at most
}

// WaitStatus is the reverse of ExitOf.
func (s ExitStatus) WaitStatus() int {
	status := int(s.Code)<<8 | s.Signal
	if s.CoreDumped {
		status |= coreDumped
	}
	return status
}
