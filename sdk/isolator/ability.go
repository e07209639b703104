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
	// CanCheckNetworks is for TCP and HTTP checks. It needs [Checker]. Without it, the agent's built-in runtime
	// connects from the network namespace of the container's first process.
	CanCheckNetworks Ability = "network-checks"
	// CanTellState is for reporting each container's state after a restart. It needs [Stater].
	CanTellState Ability = "state"
	// CanMount is for changing the mounts of a running container. It needs [Mounter].
	CanMount Ability = "mounting"
	// CanOpenNetworks is for letting all users in a container's network ping and use low ports. It needs [NetworkOpener].
	// Without it, the built-in runtime changes these settings in the network namespace of the container's first process.
	CanOpenNetworks Ability = "networks"
	// CanMapUsers is for user namespaces. It needs [IDMapper]. See Confinement.Users.
	CanMapUsers Ability = "user-namespaces"
	// CanLimit needs [Updater] and [UsageReader]. The launcher limits and measures its containers without another isolator.
	CanLimit Ability = "limits"
	// CanStoreImages is for pulling and storing images. It needs [ImageStore]. The agent uses its built-in runtime's
	// store for all containers, and passes Spec.RootFS and Spec.Image to other launchers.
	CanStoreImages Ability = "images"
	// CanDiscover is for service discovery: the names of jobs, and templates that change while a task runs. It needs [FileReplacer], and
	// is only used together with CanEnter. See LaunchRequest.Resolver. Without it, the agent starts the task with its usual DNS servers.
	CanDiscover Ability = "discovery"
)

// Abilities that cover request fields.
const (
	// CanNest is for task groups and nested containers. See Container.Parent, Spec.Idle and Confinement.PIDNamespace. A nested container
	// always has the launcher of its parent, and ends with it.
	CanNest Ability = "nesting"
	// CanGiveGrace is for a grace period for all of a task's processes. See SignalRequest.Grace.
	CanGiveGrace Ability = "grace"
	// CanKeepSecrets is for secrets. It keeps LaunchRequest.Command off the disk, and with CanMountVolumes, allows [SecretMount] volumes.
	CanKeepSecrets Ability = "secrets"
	// CanMountVolumes is for mounting a task's volumes. See LaunchRequest.Volumes and Confinement.HiddenInVolumes.
	CanMountVolumes Ability = "volumes"
	// CanRotate is for rotating the files with a task's output. See LaunchRequest.Rotation.
	CanRotate Ability = "rotation"
	// CanHold is for holding the agent's port while the agent is down. See LaunchRequest.Hold. Without it, the agent
	// starts an extra process next to each container to hold the port.
	CanHold Ability = "hold"
	// CanDenyRoot is for root without capabilities. See Confinement.NoRoot. Without it, the agent reduces the bounding set instead.
	CanDenyRoot Ability = "no-root"
	// CanBePrivileged is for privileged containers. See Confinement.Privileged.
	CanBePrivileged Ability = "privileged"
	// CanProtectRoot is for a read-only root filesystem. See Confinement.ReadOnlyRoot.
	CanProtectRoot Ability = "read-only-root"
	// CanKeepFilesPrivate is for containers without an image that have their own /tmp. See Confinement.Temporary.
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
	// Enter runs a command until it exits and its output is written. Once the command runs, Enter calls started with a PID that
	// lives as long as the command, or 0. An error before that call means that nothing ran. If ctx ends, Enter kills the command.
	Enter(ctx context.Context, r EnterRequest, started func(pid int)) (ExitStatus, error)
	// Inspect returns what the agent needs to choose another user for a command.
	Inspect(ctx context.Context, r InspectRequest) (Inspection, error)
}

// Checker is a Launcher that runs checks.
type Checker interface {
	// Check runs a check once. If the check times out or ctx ends, Check kills the command; see [CheckRequest.Within].
	// An error says nothing about the container's health.
	Check(ctx context.Context, r CheckRequest) (CheckResult, error)
}

// Within calls attempt with a context that ends after the check's timeout. It returns attempt's result, or a result with TimedOut set.
func (r CheckRequest) Within(ctx context.Context, attempt func(context.Context) (CheckResult, error)) (CheckResult, error) {
	limited, stop := context.WithCancel(ctx) // with a deadline, a connection could time out before limited.Err is set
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
	// HandleOf returns the handle of a container that Launch has just created. It replaces the handle from Prepare.
	HandleOf(id string) Handle
	// State returns the containers' states, in request order. A container that hasn't started its command by then must never start it.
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
	// OpenNetwork lets all users in the network ping and, if requested, use low ports.
	OpenNetwork(ctx context.Context, r OpenNetworkRequest) error
}

// IDMapper is a Launcher whose containers can have user namespaces.
type IDMapper interface {
	// MapsIDs reports whether a folder can have an ID-mapped mount.
	MapsIDs(ctx context.Context, r MapsIDsRequest) (bool, error)
}

// ImageStore is a Launcher that pulls and keeps images.
type ImageStore interface {
	// OpenImages opens the store, calls opened, and keeps the store open until ctx ends. It calls pulled after each pull that succeeds, one call
	// at a time. Before and after OpenImages, the other methods return sdk.Unavailable.
	OpenImages(ctx context.Context, r OpenImagesRequest, opened func(), pulled func(took time.Duration)) error
	// PrepareImage creates a container's own view of an image. The store keeps the image and the view until ReleaseImages, even
	// across restarts. A repeated call replaces the view. progress is called with messages for the task's user, one line at a time.
	PrepareImage(ctx context.Context, r PrepareImageRequest, progress func(line string)) (PreparedImage, error)
	// ReleaseImages removes a container's views, including everything that the container wrote to them. It succeeds if there are none.
	ReleaseImages(ctx context.Context, r ReleaseImagesRequest) error
	// PruneImages removes the images that no container uses.
	PruneImages(ctx context.Context, r PruneImagesRequest) error
}

// coreDumped is the bit in a wait status that indicates a core dump.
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
