package launcher

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/image"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/initproto"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/fetcher"
	"github.com/mezzo-cluster/mezzo/internal/kernel"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// merged combines the plans of several isolators. It remembers which isolator asked for what, so that errors can name
// it.
type merged struct {
	requests map[string]request // by what was asked for, such as "variable PATH" or "mount at /tmp"

	isolator.Plan                  // without Handle; CgroupPaths are those of all isolators
	launcher      string           // the isolator that claims the container; empty for mezzo-init
	volumes       []isolator.Mount // bind mounts, overlays for images, and secrets
	secrets       []secretFile     // the files that are secrets; the Source of their volumes is an index
	image         *isolator.Image  // what the root filesystem was made from; nil without an image
	sandboxInRoot string           // see Config.SandboxInRoot
	active        []*isolatorState // those whose plans aren't passive

	healthCheck  *image.HealthCheck // the image's, if the task wants it
	imageFolders []string           // those that the image declares with VOLUME
	named        map[string]bool    // the sources of the volumes that drivers provide
	unmapped     map[string]bool    // the sources of the volumes that keep the machine's IDs; see confineVolumes
	mappedNamed  []string           // the sources of the drivers' volumes that a container with InNamespace gets ID-mapped
	noSetID      bool               // see initproto.Users
	noFileCaps   bool               // the capabilities of files in one of these would have an effect on a machine
	firstID      uint32             // the machine's ID for root, if the container gets a user namespace

	persistent, inherited []attachment // the container's persistent volumes, and its parent's
	inVolumes             []sharedPath // the paths in persistent volumes that it mounts

	parent     heritage   // of a nested container
	parentPID  bool       // it asks for its parent's pid namespace
	namespaces []*os.File // of other containers, for mezzo-init to join

	sharedIPC  bool
	sharedPID  bool
	tasksFiles []string // of cgroups v1; mezzo-init joins them
	unified    string   // the folder of the cgroup v2 in which mezzo-init starts

	// owner runs the command and owns the sandbox; nil for the agent's own user. The command writes to stdout and stderr.
	owner          *fetcher.Owner
	rootIDs        *fetcher.Owner // the groups that the image gives to root, for whom owner is nil
	volumeOwner    *fetcher.Owner // whom drivers make volumes for; nobody if only the image knows the user
	home           string         // the user's; empty for the sandbox
	trust          containerizer.Trust
	stdout, stderr *os.File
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
	volumes := slices.DeleteFunc(slices.Clone(m.volumes), func(v isolator.Mount) bool { return v.Type == initproto.SecretFile })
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

// addCgroups separates the cgroups by version: processes join v1 cgroups by themselves, and are started in a v2 cgroup.
func (m *merged) addCgroups(name string, p isolator.Plan) error {
	for _, folder := range p.CgroupPaths {
		unified, err := isUnified(folder)
		if err != nil {
			return fmt.Errorf("isolator %q: cgroup %s: %w", name, folder, err)
		}
		m.CgroupPaths = append(m.CgroupPaths, folder)
		if !unified {
			m.tasksFiles = append(m.tasksFiles, folder+"/tasks")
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

// initPlan returns the instructions for mezzo-init.
func (m *merged) initPlan(config Config, s containerizer.Spec) (*initproto.Plan, error) {
	path, args := commandLine(s.Command)
	p := &initproto.Plan{
		Path:       path,
		Args:       args,
		Env:        m.environment(config.Agent, s),
		Dir:        s.Sandbox,
		Namespaces: config.Namespaces,
		Sandboxes:  config.Sandboxes,
		Hostname:   m.Hostname,
		JoinFiles:  m.tasksFiles,
	}
	if len(s.LocalVolumes) > 0 {
		p.Hidden = config.ownFolders()
	}
	err := m.addUser(p)
	if err != nil {
		return nil, err
	}
	if p.Rlimits, err = m.initRlimits(s.Rlimits); err != nil {
		return nil, err
	}
	if err := m.addPrivileges(p, config.Privileges, s); err != nil {
		return nil, err
	}
	if err := m.addProbes(p, config.Agent, s); err != nil {
		return nil, err
	}
	if p.Mounts, err = initMounts(m.Mounts); err != nil {
		return nil, err
	}
	if p.Volumes, err = initMounts(m.volumes); err != nil {
		return nil, err
	}
	m.addSecrets(p.Volumes)
	if p.JoinNamespaces, err = initNamespaces(m.Namespaces, config.Namespaces); err != nil {
		return nil, err
	}
	return p, m.addFiles(p, s)
}

// addSecrets adds the contents of the files that are secrets.
func (m *merged) addSecrets(volumes []initproto.Mount) {
	for i, v := range m.volumes {
		if v.Type == initproto.SecretFile {
			n, _ := strconv.Atoi(v.Source) // addLocalVolumes has written it
			volumes[i].Source, volumes[i].Data, volumes[i].Mode = "secret", m.secrets[n].content, m.secrets[n].mode
		}
	}
}

// addUser adds the command's user and groups, with those that isolators ask for.
func (m *merged) addUser(p *initproto.Plan) error {
	if ids := cmp.Or(m.owner, m.rootIDs); ids != nil {
		p.SwitchUser, p.UID, p.GID, p.Groups = true, ids.UID, ids.GID, ids.Groups
	}
	if len(m.AdditionalGIDs) == 0 {
		return nil
	}
	if os.Geteuid() != 0 {
		return errors.New("isolators ask for additional groups, which needs an agent that runs as root")
	}
	if !p.SwitchUser {
		own, err := os.Getgroups()
		if err != nil {
			return fmt.Errorf("read the agent's groups: %w", err)
		}
		p.SwitchUser, p.GID = true, uint32(os.Getegid()) //nolint:gosec // an id
		for _, g := range own {
			p.Groups = append(p.Groups, uint32(g)) //nolint:gosec // an id
		}
	}
	p.Groups = append(slices.Clone(p.Groups), m.AdditionalGIDs...)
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

func (m *merged) initRlimits(task []containerizer.Rlimit) ([]initproto.Rlimit, error) {
	all := m.allRlimits(task)
	out := make([]initproto.Rlimit, 0, len(all))
	for _, l := range all {
		n, ok := kernel.RlimitNumber(l.Type)
		if !ok {
			return nil, fmt.Errorf("this system doesn't support the limit %q", l.Type)
		}
		if l.Soft > l.Hard {
			return nil, fmt.Errorf("limit %s: the soft value is higher than the hard value", l.Type)
		}
		out = append(out, initproto.Rlimit{Resource: uint32(n), Soft: l.Soft, Hard: l.Hard}) //nolint:gosec // a small number
	}
	return out, nil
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
