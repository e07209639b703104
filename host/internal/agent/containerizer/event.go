package containerizer

import (
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// Event is something that happened to a container.
type Event interface {
	// Container returns the container's id.
	Container() string
}

// Started reports that the container's command is running. If the command couldn't be executed, Started comes too, and
// then Exited.
type Started struct {
	ID  string
	Pid int // of the container's first process, as the agent sees it
	// Networks are the addresses that isolators gave to the container. Without any, it has the machine's.
	Networks []isolator.NetworkAddresses
	// NetClass is the traffic class of its packets. 0 for none.
	NetClass uint32
	// ImageCheck describes the probe that was added for Spec.ImageCheck; nil if none was.
	ImageCheck *ImageCheck
	// Uncovered is the value of jobproto.ImageVolumesLabel for the task's statuses; empty if they get none.
	Uncovered string
	// ImageDigest is the same for jobproto.ImageDigestLabel.
	ImageDigest string
}

// Reason is the part of a launch that failed.
type Reason uint8

const (
	// LaunchFailed means that the container couldn't be made. The event's message says why.
	LaunchFailed Reason = iota
	// FetchFailed means that a URI couldn't be fetched.
	FetchFailed
	// Destroyed means that Destroy was called before the container started.
	Destroyed
	// Pulled is no error: the task has only asked for its image; see package pullonly.
	Pulled
)

// Failed reports that no process of the container is running and none will be. If an isolator is down, it can take long
// until Cleaned follows. Message completes the sentence "Failed to launch container: ". It's cut to about 8 KiB.
type Failed struct {
	ID        string
	Reason    Reason
	Message   string
	Uncovered string // as in Started, but only if those paths are why the launch has failed
	// ImageDigest is as in Started, but only for the reason Pulled.
	ImageDigest string
}

// Limited reports that the container reached a limit. If that ends the container, Exited follows.
type Limited struct {
	ID         string
	Limitation Limitation
}

// Limitation is a limit that was reached.
type Limitation struct {
	Isolator string // name of the isolator that reported it
	// Resource is what ran out and Amount how much was used; mem is in MB. Resource may be empty. Ranges replaces Amount for ports.
	Resource string
	Amount   resource.Scalar
	Ranges   resource.Ranges
	Message  string // for people, with the figures
}

// Exited reports that all processes of the container have ended.
type Exited struct {
	ID         string
	WaitStatus int  // raw, as wait4(2) returns it
	Known      bool // false if mezzo-init was killed and left no status
}

// Cleaned reports that everything about the container was removed, except its sandbox and its checkpoint. Destroy deletes
// the checkpoint. After both, the id can be used again.
type Cleaned struct {
	ID string
	// Err is what couldn't be removed. The next Recover tries again.
	Err error
}

// Container returns the container's id.
func (e Started) Container() string { return e.ID }

// Container returns the container's id.
func (e Failed) Container() string { return e.ID }

// Container returns the container's id.
func (e Limited) Container() string { return e.ID }

// Container returns the container's id.
func (e Exited) Container() string { return e.ID }

// Container returns the container's id.
func (e Cleaned) Container() string { return e.ID }
