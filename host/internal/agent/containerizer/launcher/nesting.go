package launcher

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// heritage is what nested containers need to know about their parent.
type heritage struct {
	Sandbox string `json:"sandbox,omitempty"`
	// Inside is the sandbox's path inside the container. Mapped says that the container has a user namespace.
	Inside string `json:"inside,omitempty"`
	Mapped bool   `json:"mapped,omitempty"`
	// FirstID is the UID on the machine that root in the user namespace maps to. It's 0 if an older release started the container.
	FirstID uint32 `json:"first_id,omitempty"`
	// Confined says that root in the user namespace must have no rights on the machine.
	Confined bool `json:"confined,omitempty"`
	// Volumes holds the bind mounts in the sandbox, keyed by their path relative to the sandbox.
	Volumes map[string]sharedPath `json:"volumes,omitempty"`
	// NetworkFiles are the isolators' mounts of /etc/hosts and the like.
	NetworkFiles []isolator.Mount `json:"network_files,omitempty"`
	// Hosts is only set in version 1 records; see firstVersion.
	Hosts bool `json:"hosts,omitempty"`
	// Idle says that the container has no command.
	Idle bool `json:"idle,omitempty"`
	// Traces is set if the container could use ptrace to take over its mezzo-init, or any process that enters the container.
	Traces bool `json:"traces,omitempty"`
}

// sharedPath says where a file or folder in a parent container's sandbox is on the machine.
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

var networkPaths = []string{"/etc/resolv.conf", "/etc/hosts", "/etc/hostname"}

// prepareNesting adds what a nested container gets from its parent.
func (l *Launcher) prepareNesting(_ context.Context, c *container, plan *merged) error {
	if c.parent == nil {
		return nil
	}
	parent, asked := c.parent.recorded(), &c.spec.Linux
	plan.parent, plan.inherited = parent.Heritage, parent.Persistent
	plan.parentPID, asked.SharePID = asked.SharePID, false // later code takes SharePID to mean the machine's PID namespace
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

func (m *merged) heritage(s *containerizer.Spec, c *isolator.Confinement) heritage {
	h := heritage{Sandbox: s.Sandbox, Inside: c.SandboxAt, Mapped: c.Users != nil, Idle: s.Idle, Traces: c.Traces, Volumes: map[string]sharedPath{}}
	if h.Confined = m.trust == containerizer.InNamespace; h.Mapped {
		h.FirstID = c.Users.FirstID
	}
	for _, mount := range m.Mounts {
		if slices.Contains(networkPaths, mount.Destination) {
			h.NetworkFiles = append(h.NetworkFiles, mount)
		}
	}
	for _, v := range m.volumes {
		if slices.ContainsFunc(m.persistent, func(a attachment) bool { return a.Source == v.Source }) {
			continue // persistent volumes can change, so they're tracked separately, in record.Persistent
		}
		if path, ok := strings.CutPrefix(v.Destination, h.Inside+separator); ok && v.Type == "bind" {
			path = strings.Clone(path) // otherwise, the record would keep the whole destination string in memory
			h.Volumes[path] = sharedPath{Source: v.Source, ReadOnly: slices.Contains(v.Options, "ro"), In: m.volumeAround(v.Source)}
		}
	}
	return h
}

// nestedPID picks the PID namespace for a nested container. A container with an image may join its parent's namespace only
// if the operator allows it, because the container could then reach the machine's files through the parent's processes.
func (m *merged) nestedPID(site Privileges) (string, error) {
	switch {
	case !m.parentPID && len(m.RootFS) == 0:
		return isolator.EitherPID, nil
	case !m.parentPID:
		return isolator.OwnPID, nil
	case len(m.RootFS) > 0 && !site.SharePID:
		return "", errors.New("the container has an image and asks to share a PID namespace in which processes see the " +
			"agent's files, which disallow_sharing_agent_pid_namespace forbids")
	}
	return isolator.ParentPID, nil
}
