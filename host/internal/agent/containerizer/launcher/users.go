package launcher

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/internal/sys/kernel"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// usersLabel is the label with which a task asks for a user namespace. Mesos has no field for that.
const usersLabel = "user_namespace"

// onlyInNamespace is the prefix of the errors for a container that needs a user namespace but can't have one.
const onlyInNamespace = "policy lets the task have its user only in a user namespace"

// ownUsers reports whether a container gets a user namespace. It returns an error if the container should get one but
// can't. The argument able says whether the container's runtime supports user namespaces.
func (m *merged) ownUsers(site Privileges, s containerizer.Spec, able bool) (bool, error) {
	value, asked := s.Labels[usersLabel]
	who := "the task asks for a user namespace"
	switch {
	case s.Idle: // an idle container has no command to run in a user namespace
		return false, nil
	case asked && value != "true" && value != "false":
		return false, fmt.Errorf("the task's label %s must be true or false", usersLabel)
	case s.Trust == containerizer.InNamespace:
		who = onlyInNamespace
	case value == "true":
	case site.UserNamespaces && m.image != nil:
		who = "this agent runs all images in user namespaces"
	default:
		return false, nil
	}
	switch {
	case m.image == nil:
		return false, errors.New(who + ", which needs an image")
	case s.Linux.Privileged:
		return false, errors.New(who + ", so the container can't be privileged")
	case !able:
		return false, fmt.Errorf("%s, so isolator %q can't start the container", who, m.launcher)
	// All tasks without a principal map to the same host IDs, so a shared namespace would let them reach each other.
	case s.Trust == containerizer.InNamespace && (s.Linux.SharePID || s.Linux.ShareIPC && s.Parent == ""):
		return false, errors.New(who + ", so the container can't share the agent's PID or IPC namespace")
	}
	return true, nil
}

func (l *Launcher) addUsers(c *isolator.Confinement, i *isolatorState, s *containerizer.Spec, m *merged) (err error) {
	if m.mapped, err = m.ownUsers(l.config.Privileges, *s, i.can(isolator.CanMapUsers) && i.can(isolator.CanMountVolumes)); !m.mapped {
		return err
	}
	images, err := filepath.EvalSymlinks(l.config.Images.Folder) // volume sources have their symlinks resolved, so do the same here
	if err != nil {
		return err
	}
	confined := s.Trust == containerizer.InNamespace
	if confined && !onlyRootReaches(s.Sandbox) {
		return errors.New(onlyInNamespace + ", which needs a sandbox in a folder that only root can enter")
	}
	c.Users = &isolator.Users{FirstID: m.firstID, Images: images, Confined: confined, NoSetID: m.noSetID}
	return nil
}

const setFileCaps = 1 << 31

// withRemedy extends a launch error with advice on how to run without a user namespace. It has to match the error's
// text, because errors from the runtime have no types.
func withRemedy(s *containerizer.Spec, err error) error {
	if err == nil || s.Trust != containerizer.InNamespace || !s.ImageUser || !strings.Contains(err.Error(), "user namespace") {
		return err
	}
	return fmt.Errorf("%w; to run without a user namespace, name one of the team's users, or set the task label image_user=false", err)
}

// isMachineRoot reports whether the policies have allowed the command to run as root on the machine.
func (m *merged) isMachineRoot() bool { return m.owner == nil && m.trust != containerizer.InNamespace }

// confineVolumes keeps an InNamespace container from gaining rights through its volumes.
//
// On an ID-mapped mount, the container's root acts as the machine's root, and could leave setuid programs behind. So a volume is
// mapped only if it belongs to the task and is under a folder that only root can enter. Containers mount such volumes with nosuid.
//
// In an unmapped volume, files get the container's host IDs, which belong to no account. The container must not be able
// to create setuid programs there either, because anyone who ran such a program could act as the team.
func (m *merged) confineVolumes(c *Config, s *containerizer.Spec) error {
	if m.trust != containerizer.InNamespace {
		return nil
	}
	own := []string{s.Sandbox, m.parent.Sandbox, c.Images.Folder + separator + "containers"}
	for _, a := range m.persistent {
		if err := a.checkClosed(); err != nil {
			return err
		}
	}
	for _, a := range slices.Concat(m.persistent, m.inherited) {
		own = append(own, a.Source)
	}
	own = append(slices.DeleteFunc(own, func(top string) bool { return top == "" || !onlyRootReaches(top) }), m.mappedNamed...)
	m.unmapped = map[string]bool{}
	for _, v := range m.volumes {
		hostPath := slices.ContainsFunc(s.LocalVolumes, func(l containerizer.LocalVolume) bool { return l.HostPath == v.Source })
		if v.Type != "bind" || !hostPath && slices.ContainsFunc(own, func(top string) bool { return within(v.Source, top) }) {
			continue
		}
		m.unmapped[v.Source] = true
		m.noSetID = m.noSetID || !slices.Contains(v.Options, "ro") && runsSetID(v.Source)
	}
	return nil
}

// confineNamed decides how to mount a driver's volume if policy requires a user namespace; see confineVolumes. It returns
// the on-disk UID that a file in the volume gets when the container's root creates it.
//
// Unless the plugin is known to keep its volumes private, assume that the volume is also mounted elsewhere without nosuid.
func (l *Launcher) confineNamed(ctx context.Context, c *container, m *merged, plugin, path string, writable bool) (uint32, error) {
	if m.trust != containerizer.InNamespace {
		return 0, nil
	}
	var source string
	var mapped bool
	err := l.look(ctx, c, func() (err error) {
		if source, err = filepath.EvalSymlinks(path); err == nil && onlyRootReaches(source) {
			mapped, err = l.mapsIDs(ctx, source, m.firstID)
		}
		return err
	})
	if err != nil {
		return 0, err
	}
	exposed := writable && (l.config.PrivateVolumes == nil || !l.config.PrivateVolumes(plugin))
	if m.noSetID = m.noSetID || exposed; !mapped {
		return m.firstID, nil
	}
	m.mappedNamed, m.noFileCaps = append(m.mappedNamed, source), m.noFileCaps || exposed
	return 0, nil
}

// checkClosed returns an error if users other than root can reach a persistent volume. See confineVolumes for why that's unsafe.
func (a attachment) checkClosed() error {
	if onlyRootReaches(a.Source) {
		return nil
	}
	return fmt.Errorf("mount persistent volume %q: %s, so a folder above %s must belong to root and have the mode 0700", a.ID, onlyInNamespace, a.Source)
}

// lowPorts reports whether to open ports below 1024 to all users in the container's own network. With ReserveLowPorts, only a
// task with NET_BIND_SERVICE may use them. That capability has no effect in a user namespace, so there lowPorts opens the ports
// if the task has it, unless the task is InNamespace.
func (m *merged) lowPorts(site Privileges, s *containerizer.Spec) bool {
	if !site.ReserveLowPorts {
		return true
	}
	if !m.mapped || m.trust == containerizer.InNamespace {
		return false
	}
	c, err := m.capabilities(site, *s)
	return err == nil && c != nil && slices.Contains(kernel.CapabilityNames(c.Effective), "CAP_NET_BIND_SERVICE")
}

// mapsIDs reports whether a folder supports an ID-mapped mount. It asks the built-in runtime, because the container has no runtime yet.
func (l *Launcher) mapsIDs(ctx context.Context, path string, first uint32) (bool, error) {
	if err := l.builtIn.await(ctx); err != nil {
		return false, err
	}
	mapper, ok := as[isolator.IDMapper](l.builtIn, isolator.CanMapUsers)
	if !ok {
		return false, nil
	}
	maps, err := mapper.MapsIDs(ctx, isolator.MapsIDsRequest{Path: path, FirstID: first})
	if err != nil {
		return false, l.builtIn.explain(ctx, "try an ID-mapped mount", err)
	}
	return maps, nil
}
