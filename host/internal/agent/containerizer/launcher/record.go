package launcher

import (
	"cmp"
	"encoding/json"
	"fmt"
	"syscall"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/image"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// recordVersion is the version of the checkpoint's format. An agent reads all versions up to its own.
const recordVersion = 1

// record is a container's checkpoint. It doesn't contain the command or its environment, which may hold secrets.
type record struct {
	Version   int    `json:"version"`
	Boot      string `json:"boot"` // Pid and Start are valid only during this boot
	Framework string `json:"framework,omitempty"`
	Principal string `json:"principal,omitempty"`
	Executor  string `json:"executor,omitempty"`
	Task      string `json:"task,omitempty"`
	Pid       int    `json:"pid,omitempty"` // of the first process; 0 before it was started
	Start     uint64 `json:"start,omitempty"`
	// Control says that the first process is a mezzo-init with a control socket. That of older releases has none, and passes
	// on the signals that it gets itself.
	Control bool              `json:"control,omitempty"`
	Handles map[string]handle `json:"handles,omitempty"` // by the isolator's name
	// Covers holds the cgroup paths of each isolator that set CoversNested, by the isolator's name. These isolators get no calls about nested
	// containers that share the cgroups. A nested container has this map only if it shares them. The map never changes once the container is
	// isolated.
	Covers map[string][]string `json:"covers,omitempty"`
	// SharedPID says that the container has no pid namespace of its own, although others have.
	SharedPID bool `json:"shared_pid,omitempty"`
	// Launcher is the isolator that started the container. It's empty if mezzo-init did: then the status file says whether
	// the command was released and how it ended, and Released and Exit aren't used.
	Launcher string `json:"launcher,omitempty"`
	Released bool   `json:"released,omitempty"` // the launcher released the command, or is about to
	Exit     *exit  `json:"exit,omitempty"`     // as reported by the launcher
	// Probes has the commands of checks that the launcher runs. They have no secrets.
	Probes []notedProbe `json:"probes,omitempty"`
	// Volumes may be mounted for the container. They are recorded before the first one is mounted.
	Volumes []volumeID `json:"volumes,omitempty"`
	// Persistent are the persistent volumes that may be mounted in the container.
	Persistent []attachment `json:"persistent,omitempty"`
	// Image is the image that the container uses, without its configuration.
	Image *image.Image `json:"image,omitempty"`
	// StopSignal starts the container's grace period; 0 for SIGTERM.
	StopSignal syscall.Signal `json:"stop_signal,omitempty"`
	// ImageCheck is the image's health check, if the container has a probe for it.
	ImageCheck *containerizer.ImageCheck `json:"image_check,omitempty"`
	// VolumeImages are those that it mounts as volumes.
	VolumeImages []*image.Image `json:"volume_images,omitempty"`
	// Networks are the addresses that isolators gave to the container.
	Networks []isolator.NetworkAddresses `json:"networks,omitempty"`
	// JoinedNetwork is the path of the network namespace that it has joined. Only one of mezzo-init's threads is in there.
	JoinedNetwork string `json:"joined_network,omitempty"`
	// NetClass is the traffic class that an isolator gave to the container.
	NetClass uint32 `json:"net_class,omitempty"`
	// Parent and Debug are those of the container's Spec. They never change.
	Parent string `json:"parent,omitempty"`
	Debug  bool   `json:"debug,omitempty"`
	// MemoryMB is the requested memory, and Backing says whose request covers the container. Both are zero if it isn't counted; see back.
	MemoryMB int64   `json:"memory_mb,omitempty"`
	Backing  backing `json:"backing,omitempty"`
	// Guest says that the first process is the command itself, and a child of the root container's mezzo-init, the host.
	Guest     bool   `json:"guest,omitempty"`
	HostPid   int    `json:"host_pid,omitempty"`
	HostStart uint64 `json:"host_start,omitempty"`
	// Cgroup is the folder of one of a guest's cgroups, if it has its own.
	Cgroup string `json:"cgroup,omitempty"`
	// Job is what only containers in the job objects of Windows have.
	Job jobRecord `json:"job,omitzero"`
	// Heritage is empty if an older release started the container.
	Heritage heritage `json:"heritage,omitzero"`
}

// jobRecord describes a container in a job object.
type jobRecord struct {
	// Command is the id of the command's process.
	Command int `json:"command,omitempty"`
	// Thread, Input and Note are handles that mezzo-init holds: the command's first thread, the pipe to its input, and memory with
	// a note of NoteSize bytes.
	Thread   uintptr `json:"thread,omitempty"`
	Input    uintptr `json:"input,omitempty"`
	Note     uintptr `json:"note,omitempty"`
	NoteSize int     `json:"note_size,omitempty"`
	// Nested says that the job is inside its parent's, whose limits it shares.
	Nested bool `json:"nested,omitempty"`
	// Junctions may have been made for the container.
	Junctions []string `json:"junctions,omitempty"`
}

// exit is how a container ended.
type exit struct {
	WaitStatus int  `json:"wait_status"`
	Known      bool `json:"known"`
}

type handle struct {
	Plugin        string `json:"plugin,omitempty"`
	Version       string `json:"version,omitempty"`
	HandleVersion uint32 `json:"handle_version,omitempty"`
	Data          []byte `json:"data,omitempty"`
}

func newRecord(boot string, s containerizer.Spec) record {
	return record{
		Version: recordVersion, Boot: boot, Framework: s.Framework, Principal: s.Principal, Executor: s.Executor, Task: s.Task,
		SharedPID: s.Linux.SharePID && s.Parent == "", Parent: s.Parent, Debug: s.Debug, Heritage: heritage{Sandbox: s.Sandbox},
	}
}

// recorded returns the container's record. Only the container's own goroutine may use its maps during the launch.
func (c *container) recorded() record {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.record
}

func parseRecord(b []byte) (record, error) {
	var r record
	if err := json.Unmarshal(b, &r); err != nil {
		return record{}, err
	}
	if r.Version > recordVersion {
		return record{}, fmt.Errorf("a newer release of mezzo wrote it (version %d, this one reads up to %d): "+
			"start that release again, and stop the containers before you go back", r.Version, recordVersion)
	}
	for i, v := range r.Volumes {
		if v.Plugin == "" { // older releases named plugins like their drivers
			r.Volumes[i].Plugin = v.Driver
		}
	}
	return r, nil
}

func (r *record) handle(name string) isolator.Handle {
	h := r.Handles[name]
	return isolator.Handle{Plugin: h.Plugin, Version: h.Version, HandleVersion: h.HandleVersion, Data: h.Data}
}

func (r *record) setHandle(i *isolatorState, h isolator.Handle) {
	if r.Handles == nil {
		r.Handles = map[string]handle{}
	}
	r.Handles[i.Name] = handle{Plugin: i.Plugin, Version: i.Version, HandleVersion: h.HandleVersion, Data: h.Data}
}

// save checkpoints a container.
func (l *Launcher) save(c *container) error {
	c.mu.Lock()
	b, err := json.Marshal(&c.record)
	c.mu.Unlock()
	if err == nil { // debug containers are never refused, so that a tenant can't lock administrators out
		err = l.chargeRecord(c, len(b), !c.record.Debug && !c.reached(running))
	}
	if err == nil {
		err = l.config.Store.Put(c.id, b)
	}
	if err != nil {
		return fmt.Errorf("checkpoint the container: %w", err)
	}
	return nil
}

// tenant returns whose limits the container counts toward: its principal, or its framework if it has no principal.
func (r *record) tenant() string { return cmp.Or(r.Principal, r.Framework) }
