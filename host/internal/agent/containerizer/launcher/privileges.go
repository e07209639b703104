package launcher

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/internal/container/docker"
	"github.com/mezzo-cluster/mezzo/internal/sys/kernel"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// Privileges is what the site lets commands do.
type Privileges struct {
	// Effective are the capabilities of commands whose task asks for none. Without it, root has Docker's in a root
	// filesystem of its own and all of them otherwise, and other users have none.
	Effective []string
	// Bounding are the capabilities that tasks may ask for. If it's set, no program in a container ever gets others. Without it, a task that
	// may be root on the machine can ask for any, root in a team's user namespace for Docker's, and other users for none.
	Bounding []string
	// SeccompDir has the profiles that tasks may choose by name, and SeccompProfile is the name of the one for tasks that choose none.
	// Without a name, containers with their own root filesystem get a built-in profile.
	SeccompDir, SeccompProfile string
	// NoNewPrivs keeps set-user-ID programs from giving commands more rights.
	NoNewPrivs bool
	// ShmSize is the size of a container's /dev/shm in bytes; 0 for half of the memory.
	ShmSize uint64
	// ShareIPC lets tasks use the IPC namespace and the /dev/shm of the machine.
	ShareIPC bool
	// SharePID lets tasks use the PID namespace of the machine.
	SharePID bool
	// FewCapabilities limits the default capabilities to docker.DefaultCapabilities.
	FewCapabilities bool
	// ReserveLowPorts keeps the ports below 1024 for root, also in a container's own network. NAT gives its connections the machine's
	// address, and servers such as NFS assume that only root can use such a port.
	ReserveLowPorts bool
	// HideSyslog hides journald's sockets from containers that see the machine's files.
	HideSyslog bool
	// PrivateFiles gives a task that has no image and isn't root its own /tmp, and SeccompWithoutImage gives it the built-in profile.
	PrivateFiles, SeccompWithoutImage bool
	// UserNamespaces gives a user namespace to every container with an image, not only to those that ask for one. FirstID is the
	// machine's ID for root in these namespaces.
	UserNamespaces bool
	FirstID        uint32
}

// check returns an error if no task could run with these settings.
func (p *Privileges) check() error {
	for _, name := range p.Effective {
		if p.Bounding != nil && !slices.Contains(p.Bounding, name) {
			return fmt.Errorf("effective_capabilities have %s, but bounding_capabilities don't", name)
		}
	}
	if p.SeccompProfile == "" {
		return nil
	}
	return CheckProfile(p.SeccompDir, p.SeccompProfile)
}

// addPrivileges adds what the command may do. It returns its capabilities, or nil for those that its user normally has.
func (m *merged) addPrivileges(c *isolator.Confinement, namespaces bool, site Privileges, s containerizer.Spec) (has *capabilitySets, err error) {
	if !namespaces {
		if s.Linux.Asks() {
			return nil, errors.New("the task's linux_info needs an agent that runs as root on Linux, with the linux launcher")
		}
		return setsOf(m.Capabilities)
	}
	if has, err = m.capabilities(site, s); err != nil {
		return nil, err
	}
	// Root in a user namespace can leave a setuid-root program in a host path. A task that ran it would become root on the machine.
	c.NoNewPrivileges = site.NoNewPrivs || s.Linux.NoNewPrivileges ||
		m.owner != nil && m.trust == containerizer.AsUser && (site.UserNamespaces || m.misleadsPrograms(s))
	site.ShareIPC = site.ShareIPC || s.Parent != ""
	if c.SharedIPC, c.ShmSize, err = sharedMemory(site, s.Linux); err != nil {
		return nil, err
	}
	if s.Linux.SharePID {
		if c.PIDNamespace = isolator.MachinePID; !site.SharePID {
			return nil, errors.New("the task asks to share the agent's PID namespace, which disallow_sharing_agent_pid_namespace forbids")
		}
	}
	c.Seccomp, err = m.seccomp(site, s.Linux, has)
	c.NoUserNamespaces = m.owner != nil && c.Seccomp == "" && !s.Linux.Unconfined && !s.Linux.Privileged // otherwise the profile decides
	return has, err
}

// misleadsPrograms reports whether the task could use setuid programs to get more rights. A volume may hide files such as /etc/sudoers,
// which the machine's setuid programs trust. Without some capabilities or system calls, they fail to give up root. And an image may come
// with setuid programs of its own: whoever may not run tasks as root would be root in the container, also for its volumes.
//
// A network comes with a host name and /etc/hosts, which nested containers inherit. The task can choose that name, and sudo picks its rules by it.
func (m *merged) misleadsPrograms(s containerizer.Spec) bool {
	restricted := s.Linux.Bounding != nil || s.Linux.Effective != nil || s.Linux.SeccompProfile != ""
	renamed := m.Hostname != "" || len(m.parent.NetworkFiles) > 0
	return m.image != nil || restricted || (renamed || len(m.volumes) > 0) && len(m.RootFS) == 0
}

// capabilities returns what the command is restricted to, or nil for what its user normally has.
func (m *merged) capabilities(site Privileges, s containerizer.Spec) (*capabilitySets, error) {
	asked := m.askedCapabilities(site, s)
	if asked.Privileged {
		return nil, m.checkPrivileged(site)
	}
	if m.Capabilities != nil {
		if asked.Effective != nil || asked.Bounding != nil {
			return nil, fmt.Errorf("the task asks for capabilities, but isolator %q decides about them", m.requests["capabilities"].isolator)
		}
		return setsOf(m.Capabilities)
	}
	if err := m.checkAsked(site, asked); err != nil {
		return nil, err
	}
	effective := asked.Effective
	if effective == nil {
		effective = site.Effective
	}
	bounding := m.bounding(site, asked, strings.Fields(s.Labels[docker.DroppedLabel]))
	if bounding == nil {
		if effective == nil {
			return nil, nil //nolint:nilnil // see above
		}
		bounding = kernel.Capabilities
	}
	limit, err := kernel.CapabilityBits(bounding)
	if err != nil {
		return nil, err
	}
	out := &capabilitySets{Bounding: limit}
	switch {
	case effective != nil:
		has, err := kernel.CapabilityBits(effective)
		if err != nil {
			return nil, err
		}
		has &= limit
		// Otherwise, the next program that root runs would have all capabilities of the bounding set.
		out.NoRoot = m.owner == nil
		out.Effective, out.Permitted, out.Inheritable, out.Ambient = has, has, has, has
	case m.owner == nil: // root
		out.Effective, out.Permitted = limit, limit
	}
	return out, nil
}

// checkPrivileged returns an error if a container can't have all rights of root. Without an image, tasks of root have them anyway.
func (m *merged) checkPrivileged(site Privileges) error {
	switch {
	case m.owner != nil && m.trust != containerizer.AsRoot:
		return errors.New("the container is to be privileged, which only root may do")
	case site.Bounding != nil:
		return errors.New("the container is to be privileged, but this agent has bounding_capabilities")
	case m.Capabilities != nil:
		return fmt.Errorf("the container is to be privileged, but isolator %q decides about capabilities", m.requests["capabilities"].isolator)
	}
	return nil
}

// bounding returns the capabilities that no program in the container ever exceeds, or nil for all.
func (m *merged) bounding(site Privileges, asked containerizer.Linux, dropped []string) []string {
	switch {
	case asked.Bounding != nil:
		return asked.Bounding
	case asked.Effective != nil && len(m.RootFS) > 0:
		return asked.Effective
	case site.Bounding != nil:
		return site.Bounding
	case len(m.RootFS) > 0:
		return slices.DeleteFunc(slices.Concat(m.usualCapabilities(site), site.Effective), func(c string) bool { return slices.Contains(dropped, c) })
	}
	return nil
}

// usualCapabilities returns Docker's default set. Raw sockets and device files reach beyond the container, so they're only for principals
// that may be root on the machine.
func (m *merged) usualCapabilities(site Privileges) []string {
	usual := append(slices.Clone(docker.DefaultCapabilities), docker.AuditWrite)
	switch {
	case site.FewCapabilities:
		return docker.DefaultCapabilities
	case m.trust == containerizer.AsRoot:
		return append(usual, "CAP_NET_RAW", "CAP_MKNOD")
	case m.trust == containerizer.InNamespace && m.owner != nil:
		// Linux refuses to run a ping whose file asks for more than the bounding set. In the namespace, the capability has no effect.
		return append(usual, "CAP_NET_RAW")
	}
	return usual
}

// checkAsked returns an error if the task asks for a capability that it can't have.
func (m *merged) checkAsked(site Privileges, asked containerizer.Linux) error {
	limit := site.Bounding
	switch {
	case limit != nil:
	case m.isMachineRoot() || m.trust == containerizer.AsRoot: // policy has seen what it asks for
		limit = kernel.Capabilities
	case m.owner != nil && len(asked.Effective) > 0: // with SETUID or DAC_OVERRIDE, any user could become root on the machine
		return fmt.Errorf("the task asks for %s, but only root may do that unless this agent has bounding_capabilities", strings.Join(asked.Effective, ", "))
	default:
		limit = m.usualCapabilities(site)
	}
	for _, name := range slices.Concat(asked.Effective, asked.Bounding) {
		switch {
		case slices.Contains(limit, name):
		case site.Bounding == nil:
			return fmt.Errorf("the task asks for %s, but only root on the machine may do that unless this agent has bounding_capabilities", name)
		default:
			return fmt.Errorf("the task asks for %s, but bounding_capabilities of this agent only allow %s", name, cmp.Or(strings.Join(limit, ", "), "none"))
		}
	}
	for _, name := range asked.Effective {
		if asked.Bounding != nil && !slices.Contains(asked.Bounding, name) {
			return fmt.Errorf("the task's effective_capabilities have %s, but its bounding_capabilities don't", name)
		}
	}
	return nil
}

// sharedMemory returns whether the container uses the machine's IPC namespace, and the size of its /dev/shm.
func sharedMemory(site Privileges, asked containerizer.Linux) (shared bool, size uint64, err error) {
	switch {
	case asked.ShareIPC && !site.ShareIPC:
		return false, 0, errors.New("the task asks to share the agent's IPC namespace, which disallow_sharing_agent_ipc_namespace forbids")
	case asked.ShareIPC && asked.ShmSize != 0:
		return false, 0, errors.New("the task asks for a shm_size, but shares the agent's /dev/shm")
	}
	return asked.ShareIPC, cmp.Or(asked.ShmSize, site.ShmSize), nil
}
