package launcher

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/fetcher"
	"github.com/mezzo-cluster/mezzo/internal/sys/proc"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// merged combines the plans of several isolators. It remembers which isolator asked for what, so that errors can name
// it.
type merged struct {
	requests map[string]request // by what was asked for, such as "variable PATH" or "mount at /tmp"

	isolator.Plan                  // without Handle; CgroupPaths are those of all isolators
	launcher      string           // the isolator that claims the container; empty for the built-in runtime
	volumes       []isolator.Mount // bind mounts, overlays for images, and secrets
	secrets       []secretFile     // the files that are secrets; the Source of their volumes is an index
	image         *isolator.Image  // what the root filesystem was made from; nil without an image
	sandboxInRoot string           // see Config.SandboxInRoot
	temporary     string           // see prepareTemporary; empty for none
	active        []*isolatorState // those whose plans aren't passive

	healthCheck  *isolator.ImageCheck // the image's, if the task wants it
	imageUsers   userLists            // until findUser has read them
	imageFolders []string             // those that the image declares with VOLUME
	imageCopies  []string             // see isolator.PreparedImage.Copies
	named        map[string]bool      // the sources of the volumes that drivers provide
	unmapped     map[string]bool      // the sources of the volumes that keep the machine's IDs; see confineVolumes
	mappedNamed  []string             // the sources of the drivers' volumes that a container with InNamespace gets ID-mapped
	noSetID      bool                 // see isolator.Users
	mapped       bool                 // it gets a user namespace
	noFileCaps   bool                 // the capabilities of files in one of these would have an effect on a machine
	firstID      uint32               // the machine's ID for root, if the container gets a user namespace

	persistent, inherited []attachment // the container's persistent volumes, and its parent's
	inVolumes             []sharedPath // the paths in persistent volumes that it mounts

	view     fetcher.View // for its downloads
	viewName string       // the same for containers on the same networks, which can share downloads

	parent    heritage // of a nested container
	parentPID bool     // it asks for its parent's pid namespace
	unified   string   // the folder of the cgroup v2 that it starts in

	// owner runs the command and owns the sandbox; nil for the agent's own user. The command writes to stdout and stderr.
	owner          *fetcher.Owner
	rootIDs        *fetcher.Owner // the groups that the image gives to root, for whom owner is nil
	volumeOwner    *fetcher.Owner // whom drivers make volumes for; nobody if only the image knows the user
	home           string         // the user's; empty for the sandbox
	trust          containerizer.Trust
	stdout, stderr *os.File
	fetchLog       *os.File // set while the URIs are being fetched
}

type request struct{ isolator, value string }

func newMerged() *merged { return &merged{requests: map[string]request{}, named: map[string]bool{}} }

// request notes that an isolator asks for a value, and reports whether nobody has asked for it before. If another
// isolator has asked for a different value, request returns an error that names both.
func (m *merged) request(name, what, value string) (bool, error) {
	before, ok := m.requests[what]
	switch {
	case !ok:
		m.requests[what] = request{name, value}
		return true, nil
	case before.value == value:
		return false, nil
	default:
		return false, fmt.Errorf("isolators %q and %q contradict each other about the %s: %s against %s",
			before.isolator, name, what, before.value, value)
	}
}

// add merges one isolator's plan into those before it.
func (m *merged) add(name string, p isolator.Plan) error {
	for _, step := range []func(string, isolator.Plan) error{
		m.addClaim, m.addEnv, m.addMounts, m.addNamespaces, m.addRights, m.addHostname, m.addCgroups, m.addDevices, m.addNetClass,
	} {
		if err := step(name, p); err != nil {
			return err
		}
	}
	m.Hooks = append(m.Hooks, p.Hooks...)
	m.SearchPaths = append(m.SearchPaths, p.SearchPaths...)
	m.Networks = append(m.Networks, p.Networks...)
	for _, gid := range p.AdditionalGIDs {
		if !slices.Contains(m.AdditionalGIDs, gid) {
			m.AdditionalGIDs = append(m.AdditionalGIDs, gid)
		}
	}
	return nil
}

// checkNetworks returns an error if no isolator has connected the container to a network that the task asked for.
func (m *merged) checkNetworks(asked []isolator.Network) error {
	for _, a := range asked {
		if !slices.ContainsFunc(m.Networks, func(n isolator.NetworkAddresses) bool { return n.Network == a.Name }) {
			return fmt.Errorf("no isolator of this agent connects containers to networks, and the task asks for network %q: "+
				"add a plugin such as isolator-cni to the agent's configuration", a.Name)
		}
	}
	return nil
}

func (m *merged) addClaim(name string, p isolator.Plan) error {
	if !p.Claim {
		return nil
	}
	if m.launcher != "" {
		return fmt.Errorf("isolators %q and %q both want to start this container; configure them so that only one does", m.launcher, name)
	}
	m.launcher = name
	return nil
}

func (m *merged) addNetClass(name string, p isolator.Plan) error {
	if p.NetClsClassID == 0 {
		return nil
	}
	_, err := m.request(name, "traffic class", fmt.Sprintf("%#x", p.NetClsClassID))
	m.NetClsClassID = p.NetClsClassID
	return err
}

func (m *merged) addDevices(name string, p isolator.Plan) error {
	for _, d := range p.Devices {
		fresh, err := m.request(name, deviceRequest+d.Path, fmt.Sprintf("%+v", d))
		if err != nil {
			return err
		}
		if fresh {
			m.Devices = append(m.Devices, d)
		}
	}
	return nil
}

// Requests that errors are about.
const (
	rootRequest   = "root filesystem"
	deviceRequest = "device "
)

// forPlugins returns the plan that isolators get to see. It includes the task's own limits, but not the environment,
// which is the task's business.
func (m *merged) forPlugins(s containerizer.Spec) isolator.Plan {
	p := m.Plan
	volumes := slices.DeleteFunc(slices.Clone(m.volumes), func(v isolator.Mount) bool { return v.Type == isolator.SecretMount })
	p.Env, p.Rlimits, p.Mounts = nil, m.allRlimits(s.Rlimits), slices.Concat(m.Mounts, volumes)
	return p
}

func (m *merged) addEnv(name string, p isolator.Plan) error {
	for _, v := range p.Env {
		variable, value, ok := strings.Cut(v, "=")
		if !ok || variable == "" {
			return fmt.Errorf("isolator %q asks for the variable %q, which is not name=value", name, v)
		}
		fresh, err := m.request(name, "variable "+variable, value)
		if err != nil {
			return err
		}
		if fresh {
			m.Env = append(m.Env, v)
		}
	}
	return nil
}

func (m *merged) addMounts(name string, p isolator.Plan) error {
	for _, mount := range p.Mounts {
		value := fmt.Sprintf("%s %s (%s)", mount.Type, mount.Source, strings.Join(mount.Options, ","))
		fresh, err := m.request(name, "mount at "+mount.Destination, value)
		if err != nil {
			return err
		}
		if fresh {
			m.Mounts = append(m.Mounts, mount)
		}
	}
	if len(p.RootFS) == 0 {
		return nil
	}
	if m.image != nil {
		return fmt.Errorf("isolator %q gives a root filesystem to a container that has the image %q", name, m.image.Name)
	}
	_, err := m.request(name, rootRequest, fmt.Sprintf("%+v", p.RootFS))
	m.RootFS = p.RootFS
	return err
}

func (m *merged) addNamespaces(name string, p isolator.Plan) error {
	for _, n := range p.Namespaces {
		fresh, err := m.request(name, string(n.Type)+" namespace", n.Path)
		if err != nil {
			return err
		}
		if fresh {
			m.Namespaces = append(m.Namespaces, n)
		}
	}
	return nil
}

func (m *merged) addRights(name string, p isolator.Plan) error {
	for _, l := range p.Rlimits {
		fresh, err := m.request(name, "limit "+l.Type, fmt.Sprintf("%d:%d", l.Soft, l.Hard))
		if err != nil {
			return err
		}
		if fresh {
			m.Rlimits = append(m.Rlimits, l)
		}
	}
	if p.Capabilities == nil {
		return nil
	}
	if _, err := m.request(name, "capabilities", fmt.Sprintf("%v", *p.Capabilities)); err != nil {
		return err
	}
	m.Capabilities = p.Capabilities
	return nil
}

func (m *merged) addHostname(name string, p isolator.Plan) error {
	if p.Hostname == "" {
		return nil
	}
	_, err := m.request(name, "host name", p.Hostname)
	m.Hostname = p.Hostname
	return err
}

// addCgroups adds cgroups. A container can have only one of version 2.
func (m *merged) addCgroups(name string, p isolator.Plan) error {
	for _, folder := range p.CgroupPaths {
		unified, err := proc.IsUnified(folder)
		if err != nil {
			return fmt.Errorf("isolator %q: cgroup %s: %w", name, folder, err)
		}
		m.CgroupPaths = append(m.CgroupPaths, folder)
		if !unified {
			continue
		}
		if _, err := m.request(name, "cgroup", folder); err != nil {
			return err
		}
		m.unified = folder
	}
	return nil
}

// sandbox returns the path at which the container sees its sandbox.
func (m *merged) sandbox(path string) string {
	if len(m.RootFS) > 0 {
		return m.sandboxInRoot
	}
	return path
}

// environment returns the command's whole environment.
func (m *merged) environment(agent containerizer.AgentInfo, s containerizer.Spec) []string {
	env := containerizer.Environment(agent, s, m.imageEnvironment(&s), append([]string{"MESOS_SANDBOX=" + m.sandbox(s.Sandbox)}, m.Env...))
	return withHome(containerizer.WithFolders(env, m.SearchPaths), m.defaultHome(s.Sandbox))
}

// defaultHome returns the HOME of a command that sets none.
func (m *merged) defaultHome(sandbox string) string {
	if m.home == "" || m.image == nil && len(m.RootFS) > 0 { // an isolator's root filesystem lacks the machine's homes
		return m.sandbox(sandbox)
	}
	return m.home
}

// addUser adds the command's user and groups, with those that isolators ask for.
func (m *merged) addUser(c *isolator.Confinement) error {
	ids := cmp.Or(m.owner, m.rootIDs)
	if ids != nil {
		c.UID, c.GID, c.GIDs = ids.UID, ids.GID, ids.Groups
	}
	if len(m.AdditionalGIDs) == 0 {
		return nil
	}
	if os.Geteuid() != 0 {
		return errors.New("isolators ask for additional groups, which needs an agent that runs as root")
	}
	if ids == nil {
		own, err := os.Getgroups()
		if err != nil {
			return fmt.Errorf("read the agent's groups: %w", err)
		}
		for _, g := range own {
			c.GIDs = append(c.GIDs, uint32(g)) //nolint:gosec // an id
		}
	}
	c.GIDs = append(slices.Clone(c.GIDs), m.AdditionalGIDs...)
	return nil
}

// allRlimits returns the limits of the isolators and of the task. A task can't override an isolator's limit.
func (m *merged) allRlimits(task []containerizer.Rlimit) []isolator.Rlimit {
	all := slices.Clone(m.Rlimits)
	for _, l := range task {
		if _, taken := m.requests["limit "+l.Type]; !taken {
			all = append(all, isolator.Rlimit{Type: l.Type, Soft: l.Soft, Hard: l.Hard})
		}
	}
	return all
}

// commandLine returns a command's program and its argument vector.
func commandLine(c containerizer.Command) (path string, args []string) {
	switch {
	case c.Shell:
		return shellLine(c.Value)
	case len(c.Arguments) == 0:
		return c.Value, []string{c.Value}
	default:
		return c.Value, c.Arguments
	}
}
