package launcher

import (
	"cmp"
	"encoding/json"
	"fmt"
	"syscall"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/internal/container/initclient"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// recordVersion is the version of the checkpoint's format. An agent reads all versions up to its own. In version 1, the agent
// has started the containers without a Launcher itself.
const recordVersion = 2

// record is a container's checkpoint. It doesn't contain the command or its environment, which may hold secrets.
type record struct {
	Version   int               `json:"version"`
	Boot      string            `json:"boot"` // Pid and Start are valid only during this boot
	Framework string            `json:"framework,omitempty"`
	Principal string            `json:"principal,omitempty"`
	Executor  string            `json:"executor,omitempty"`
	Task      string            `json:"task,omitempty"`
	Pid       int               `json:"pid,omitempty"` // of the first process; 0 before it was started
	Start     uint64            `json:"start,omitempty"`
	Handles   map[string]handle `json:"handles,omitempty"` // by the isolator's name
	// Created is a time shortly before the command was released. It's zero if a release before 0.4.0 started the container.
	Created instant `json:"created,omitzero"`
	// SetUp is how long after Created the runtime had made all mounts. It isn't worth a checkpoint of its own, so a restart may lose it.
	SetUp int64 `json:"set_up,omitempty"`
	// Covers holds the cgroup paths of each isolator that set CoversNested, by the isolator's name. These isolators get no calls about nested
	// containers that share the cgroups. A nested container has this map only if it shares them. The map never changes once the container is
	// isolated.
	Covers map[string][]string `json:"covers,omitempty"`
	// Runtime is the built-in runtime's handle. That runtime knows whether the command was released, so Released isn't used with it.
	Runtime handle `json:"runtime,omitzero"`
	// User runs the command. It's nil in version 1.
	User *string `json:"user,omitempty"`
	// Killed says that the container was destroyed while it was running.
	Killed bool `json:"killed,omitempty"`
	// Launcher is the isolator that started the container. It's empty for the built-in runtime.
	Launcher string `json:"launcher,omitempty"`
	Released bool   `json:"released,omitempty"` // the launcher released the command, or is about to
	Exit     *exit  `json:"exit,omitempty"`     // as reported by the launcher
	// Probes has the commands of checks for a launcher on Windows that only has Exec. They have no secrets.
	Probes []initclient.Probe `json:"probes,omitempty"`
	// Volumes may be mounted for the container. They are recorded before the first one is mounted.
	Volumes []volumeID `json:"volumes,omitempty"`
	// Persistent are the persistent volumes that may be mounted in the container.
	Persistent []attachment `json:"persistent,omitempty"`
	// Image is the image that the container uses, without its configuration.
	Image *imageRecord `json:"image,omitempty"`
	// StopSignal starts the container's grace period; 0 for SIGTERM.
	StopSignal syscall.Signal `json:"stop_signal,omitempty"`
	// ImageCheck is the image's health check, if the container has a probe for it.
	ImageCheck *containerizer.ImageCheck `json:"image_check,omitempty"`
	// Uncovered is a JSON list of the image's VOLUME paths that have no mount, if the task has asked for it.
	Uncovered string `json:"uncovered,omitempty"`
	// ImageDigest is the digest of the image or its index, if the task has asked for it.
	ImageDigest string `json:"image_digest,omitempty"`
	// VolumeImages are those that it mounts as volumes.
	VolumeImages []*imageRecord `json:"volume_images,omitempty"`
	// Networks are the addresses that isolators gave to the container.
	Networks []isolator.NetworkAddresses `json:"networks,omitempty"`
	// JoinedNetwork is the path of the network namespace that it has joined.
	JoinedNetwork string `json:"joined_network,omitempty"`
	// NetClass is the traffic class that an isolator gave to the container.
	NetClass uint32 `json:"net_class,omitempty"`
	// Parent and Debug are those of the container's Spec. They never change.
	Parent string `json:"parent,omitempty"`
	Debug  bool   `json:"debug,omitempty"`
	// Tokens are the files whose identity tokens the agent renews. They never change.
	Tokens []tokenFile `json:"tokens,omitempty"`
	// Job is what only containers in the job objects of Windows have.
	Job jobRecord `json:"job,omitzero"`
	// Heritage is empty if an older release started the container.
	Heritage heritage `json:"heritage,omitzero"`
	firstVersion
}

// instant is a time on two clocks, in nanoseconds: the one that files get their times from, and one that can't be set.
type instant struct {
	Wall   int64 `json:"wall"`
	Uptime int64 `json:"uptime"`
}

// firstVersion has what the agent kept when it started containers itself. Only the built-in runtime understands it; see handOver.
type firstVersion struct {
	Control   bool   `json:"control,omitempty"`
	SharedPID bool   `json:"shared_pid,omitempty"`
	Guest     bool   `json:"guest,omitempty"`
	HostPid   int    `json:"host_pid,omitempty"`
	HostStart uint64 `json:"host_start,omitempty"`
}

// handOver makes a record of version 1 the built-in runtime's handle, without the parts that can be large.
func (r *record) handOver() (err error) {
	if r.Version > 1 || r.Launcher != "" || r.Runtime.Data != nil {
		return nil
	}
	old := record{Boot: r.Boot, Pid: r.Pid, Start: r.Start, JoinedNetwork: r.JoinedNetwork, Job: r.Job, Heritage: r.Heritage, firstVersion: r.firstVersion}
	old.Job.Junctions, old.Heritage.Volumes, old.Heritage.NetworkFiles = nil, nil, nil
	r.Runtime.Data, err = json.Marshal(old)
	return err
}

// jobRecord describes a container in a job object.
type jobRecord struct {
	// Junctions may have been made for the container.
	Junctions []string `json:"junctions,omitempty"`
	// The rest is only in version 1; see firstVersion.
	Command  int     `json:"command,omitempty"`
	Thread   uintptr `json:"thread,omitempty"`
	Input    uintptr `json:"input,omitempty"`
	Note     uintptr `json:"note,omitempty"`
	NoteSize int     `json:"note_size,omitempty"`
	Nested   bool    `json:"nested,omitempty"`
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
		Parent: s.Parent, Debug: s.Debug, Heritage: heritage{Sandbox: s.Sandbox}, Tokens: tokenFiles(&s),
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

// handle returns an isolator's handle, or the built-in runtime's.
func (r *record) handle(i *isolatorState) isolator.Handle {
	h := r.Handles[i.Name]
	if i.builtIn {
		h = r.Runtime
	}
	return isolator.Handle(h)
}

func (r *record) setHandle(i *isolatorState, h isolator.Handle) {
	own := handle{Plugin: i.Plugin, Version: i.Version, HandleVersion: h.HandleVersion, Data: h.Data}
	switch {
	case i.builtIn:
		r.Runtime = own
	case r.Handles == nil:
		r.Handles = map[string]handle{i.Name: own}
	default:
		r.Handles[i.Name] = own
	}
}

// save checkpoints a container.
func (l *Launcher) save(c *container) error {
	c.mu.Lock()
	b, err := json.Marshal(&c.record)
	c.mu.Unlock()
	if err == nil { // debug containers are never refused, so that a tenant can't lock administrators out
		err = l.chargeRecord(c, len(b), !c.record.Debug && c.spec.ID != "" && !c.reached(running))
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
