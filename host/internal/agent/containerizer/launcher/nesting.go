package launcher

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/initproto"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// heritage is what later containers need to know about their parent.
type heritage struct {
	Sandbox string `json:"sandbox,omitempty"`
	// Inside is where the container itself sees its sandbox. Mapped says that it has a user namespace.
	Inside string `json:"inside,omitempty"`
	Mapped bool   `json:"mapped,omitempty"`
	// FirstID is the machine's ID for root in that namespace; 0 if an older release has started the container.
	FirstID uint32 `json:"first_id,omitempty"`
	// Confined says that root in that namespace must have no rights on the machine.
	Confined bool `json:"confined,omitempty"`
	// Volumes are the bind mounts in the sandbox, by their path there.
	Volumes map[string]sharedPath `json:"volumes,omitempty"`
	// NetworkFiles are the isolators' mounts of /etc/hosts and the like.
	NetworkFiles []isolator.Mount `json:"network_files,omitempty"`
	// Hosts says that its processes are in the pid namespace of a mezzo-init that can start guests.
	Hosts bool `json:"hosts,omitempty"`
	// Idle says that it has no command.
	Idle bool `json:"idle,omitempty"`
	// Traces says that it could take over processes that enter it, and its mezzo-init.
	Traces bool `json:"traces,omitempty"`
}

// sharedPath is where something in a parent's sandbox is on the machine.
type sharedPath struct {
	Source   string `json:"source"`
	ReadOnly bool   `json:"read_only,omitempty"`
	// In is the folder of the persistent volume that Source lies in, if any; see checkHeld.
	In string `json:"in,omitempty"`
}

func (h *heritage) path(inSandbox string) sharedPath {
	if v, ok := h.Volumes[filepath.Clean(inSandbox)]; ok {
		return v
	}
	return sharedPath{Source: filepath.Join(h.Sandbox, filepath.Clean("/"+inSandbox))}
}

// networkPaths are the files that tell a container its name and where to find others.
var networkPaths = []string{"/etc/resolv.conf", "/etc/hosts", "/etc/hostname"}

// prepareNesting adds what a nested container gets from its parent.
func (l *Launcher) prepareNesting(_ context.Context, c *container, plan *merged) error {
	if c.parent == nil {
		return nil
	}
	parent, asked := c.parent.recorded(), &c.spec.Linux
	plan.parent, plan.inherited = parent.Heritage, parent.Persistent
	plan.parentPID, asked.SharePID = asked.SharePID, false // which from here on would mean the machine's
	asked.ShareIPC = asked.ShareIPC && l.config.Namespaces
	if !plan.hasNamespace(isolator.NetworkNamespace) {
		plan.Networks = parent.Networks
		plan.Mounts = slices.Concat(plan.parent.NetworkFiles, plan.Mounts)
	}
	return nil
}

func (m *merged) hasNamespace(kind isolator.NamespaceType) bool {
	return slices.ContainsFunc(m.Namespaces, func(n isolator.Namespace) bool { return n.Type == kind })
}

// addNesting completes mezzo-init's plan with the container's place among others, and notes that in its record.
func (l *Launcher) addNesting(p *initproto.Plan, c *container, m *merged) (err error) {
	p.Idle, p.ParentDir = c.spec.Idle, m.parent.Sandbox
	h, guest := m.heritage(p), false
	if err := checkVolumeRecord(h.Volumes); err != nil {
		return err
	}
	if c.parent == nil {
		h.Hosts = p.OwnProcesses() && p.Root == nil && (p.Idle || p.Capabilities == nil) // others have no rights left for that
	} else if p.Namespaces {
		// Only a new process can have a user namespace, and a command's input needs a process that holds it.
		guest = c.root().recorded().Heritage.Hosts && p.Users == nil && !p.Idle && !p.Stdin && !p.Terminal
		guest = guest && (!c.spec.Apart || m.parentPID) // its host's /proc shows a guest, even one with its own pid namespace
		if m.sharedPID, err = m.sharesProcesses(l.config.Privileges, guest && m.parent.Hosts && !h.Traces); err != nil {
			return err
		}
		h.Hosts = m.sharedPID
		if err := m.joinParent(p, c.parent); err != nil {
			return err
		}
	}
	if !guest || m.hasNamespace(isolator.NetworkNamespace) { // the parent's limit covers neither another mezzo-init nor a network
		if err := l.back(c); err != nil {
			return err
		}
	}
	c.mu.Lock()
	c.record.Heritage, c.record.Guest = h, guest
	if guest && !c.spec.ShareCgroups && len(m.CgroupPaths) > 0 {
		c.record.Cgroup = m.CgroupPaths[0]
	}
	c.mu.Unlock()
	p.Note, err = newNote(p, m, &c.spec, guest)
	if c.spec.ShareCgroups && c.parent != nil && !guest && m.unified != "" {
		// The whole agent can pause while it starts a process, so it starts none in a cgroup that tasks may have exhausted.
		p.JoinFiles, m.unified = append(p.JoinFiles, m.unified+"/cgroup.procs"), ""
	}
	return err
}

func (m *merged) heritage(p *initproto.Plan) heritage {
	h := heritage{Sandbox: p.Dir, Inside: m.sandbox(p.Dir), Mapped: p.Users != nil, Idle: p.Idle, Traces: m.traces(p), Volumes: map[string]sharedPath{}}
	if h.Confined = m.trust == containerizer.InNamespace; h.Mapped {
		h.FirstID = p.Users.First
	}
	for _, mount := range m.Mounts {
		if slices.Contains(networkPaths, mount.Destination) {
			h.NetworkFiles = append(h.NetworkFiles, mount)
		}
	}
	for _, v := range m.volumes {
		if slices.ContainsFunc(m.persistent, func(a attachment) bool { return a.Source == v.Source }) {
			continue // they come and go, so the record has them
		}
		if path, ok := strings.CutPrefix(v.Destination, m.sandbox(p.Dir)+separator); ok && v.Type == "bind" {
			path = strings.Clone(path) // or the record would keep the whole destination in memory
			h.Volumes[path] = sharedPath{Source: v.Source, ReadOnly: slices.Contains(v.Options, "ro"), In: m.volumeAround(v.Source)}
		}
	}
	return h
}

// sharesProcesses reports whether a nested container is in its parent's pid namespace. Through the processes there, one with an image
// could reach the machine's files.
func (m *merged) sharesProcesses(site Privileges, possible bool) (bool, error) {
	switch {
	case !m.parentPID:
		return possible && len(m.RootFS) == 0, nil
	case !possible:
		return false, errors.New("the container can't share its parent's PID namespace: that needs a parent without an image or " +
			"restricted capabilities, and a container without a terminal, input, a user namespace or CAP_SYS_PTRACE. " +
			"If the parent has an image, run both as tasks of a group, or launch a session")
	case len(m.RootFS) > 0 && !site.SharePID:
		return false, errors.New("the container has an image and asks to share a PID namespace in which processes see the " +
			"agent's files, which disallow_sharing_agent_pid_namespace forbids")
	}
	return true, nil
}

// joinParent adds the parent's namespaces that a nested container shares.
func (m *merged) joinParent(p *initproto.Plan, parent *container) error {
	var kinds []isolator.NamespaceType
	if !m.hasNamespace(isolator.NetworkNamespace) {
		kinds = append(kinds, isolator.NetworkNamespace)
	}
	if !m.hasNamespace(isolator.UTSNamespace) && m.Hostname == "" {
		kinds = append(kinds, isolator.UTSNamespace)
	}
	shared := len(kinds)
	if p.SharedIPC {
		kinds, shared = append(kinds, isolator.IPCNamespace, isolator.MountNamespace), shared+1
	}
	found, err := m.openNamespaces(parent, kinds...)
	if err != nil {
		return err
	}
	if p.SharedIPC {
		p.ParentMounts = found[shared].Path
	}
	p.JoinNamespaces = append(p.JoinNamespaces, found[:shared]...)
	return nil
}

func (m *merged) closeNamespaces() {
	for _, f := range m.namespaces {
		_ = f.Close() // only read
	}
}
