package job

import (
	"cmp"
	"path"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/internal/container/clusternet"
	"github.com/mezzo-cluster/mezzo/internal/encoding/lazyregexp"
)

// DefaultPrivateNetwork is the private network of a preview's job that names none.
const DefaultPrivateNetwork = "default"

// previewPrefix begins the ID of each network of a preview. No other ID has a colon, so no job outside the preview can join one.
const previewPrefix = "preview:"

// maxPrivateNames limits a job's entries in the index of names.
const maxPrivateNames = 128

var privateNetworkName = lazyregexp.New(`^[a-zA-Z0-9._-]{1,128}$`)

// PrivateNetwork keeps a team's containers apart: two tasks with such blocks reach each other only if they share a network.
// See docs/networks.md#keep-a-teams-jobs-apart.
type PrivateNetwork struct {
	Name string `json:"name" hcl:"name,label"`
	// Shared makes the name mean the same network in all of the team's groups. Otherwise, the network belongs to the job's group.
	Shared bool `json:"shared,omitempty" hcl:"shared,optional"`
	// Internal gives the task no way out through this network. If all its networks are internal, a task talks only to the jobs on them.
	Internal bool `json:"internal,omitempty" hcl:"internal,optional"`
	// Aliases are more host names for the job, which only the jobs on this network resolve.
	Aliases []string `json:"aliases,omitempty" hcl:"aliases,optional"`
	// ID is the network's name in the team. The scheduler sets it.
	ID string `json:"id,omitempty"`
}

func (s *Spec) normalizePrivateNetworks(p *problems) {
	t, names := &s.Task, 0
	if len(t.PrivateNetworks) == 0 {
		t.PrivateNetworks = nil
		return
	}
	p.between("the number of private_network blocks", len(t.PrivateNetworks), 0, maxBlocks)
	p.require(t.FrontDoor == nil, "a front door serves all teams, so it can't have private networks")
	t.joinCluster(p, "a job with private networks")
	order := func(a, b PrivateNetwork) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), countTrue(a.Shared)-countTrue(b.Shared))
	}
	slices.SortFunc(t.PrivateNetworks, order)
	for n := range t.PrivateNetworks {
		network := &t.PrivateNetworks[n]
		p.require(privateNetworkName().MatchString(network.Name),
			"a private network's name has up to 128 letters, digits, dots, dashes and underscores, not %.40q", network.Name)
		p.require(n == 0 || order(t.PrivateNetworks[n-1], *network) != 0, "the private network %.40q is listed twice", network.Name)
		network.Aliases = normalizeAliases(p, network.Aliases)
		names += 1 + len(s.Aliases) + len(network.Aliases)
	}
	p.require(names <= maxPrivateNames, "a job can have %d names on its private networks together; remove some aliases", maxPrivateNames)
}

// Group returns the group whose private networks the job uses. For a dispatch, that is its parameterized job's group.
func (s *Spec) Group() string { return path.Dir(cmp.Or(s.DispatchOf, s.Name)) }

// Seal gives a preview's job a private network if it has none, so that it's apart from the team's other jobs. Call it after ChooseNetwork.
func (s *Spec) Seal() {
	t := &s.Task
	isCluster := func(parameter string) bool {
		return parameter == "network="+clusternet.Name || parameter == "net="+clusternet.Name
	}
	joins := slices.Contains(t.Networks, clusternet.Name) || slices.ContainsFunc(t.DockerParameters, isCluster)
	if s.Preview && joins && len(t.PrivateNetworks) == 0 {
		t.Networks, t.ClusterNetwork = []string{clusternet.Name}, true
		t.PrivateNetworks = []PrivateNetwork{{Name: DefaultPrivateNetwork}}
		s.identifyPrivateNetworks()
	}
}

// identifyPrivateNetworks sets the networks' IDs, whatever the client has sent. As under Docker, a group's own network is GROUP_NAME.
// A preview gets its own copy of every network.
func (s *Spec) identifyPrivateNetworks() {
	t, group := &s.Task, s.Group()
	t.PrivateNetworks = slices.Clone(t.PrivateNetworks)
	for n := range t.PrivateNetworks {
		network := &t.PrivateNetworks[n]
		network.ID = network.Name
		if !network.Shared && group != "." {
			network.ID = group + "_" + network.Name
		}
		if s.Preview {
			network.ID = previewPrefix + group + ":" + network.ID
		}
	}
}

// Private returns a stored task's private networks as the agents know them.
func (t *Task) Private() (p clusternet.Private) {
	for _, n := range t.PrivateNetworks {
		p.Networks = append(p.Networks, clusternet.PrivateNetwork{Name: n.ID, Internal: n.Internal})
		p.Sealed = p.Sealed || strings.HasPrefix(n.ID, previewPrefix)
	}
	return p
}

// Reaches reports whether the private networks let two stored tasks of a team connect. They don't concern tasks outside "cluster".
func (t *Task) Reaches(other *Task) bool {
	return !t.OnCluster() || !other.OnCluster() || t.Private().Reaches(other.Private())
}

// CutsOff reports whether a version's members can't form a quorum with those of an old task, because one side is confined to
// networks that the other lacks. An update that replaced them one at a time would never see a new one become ready.
func (v *Version) CutsOff(old *Task) bool {
	s := &v.Spec
	return s.Type == Service && *s.Count > 1 && s.Update.Strategy == Rolling &&
		(s.Task.Private().Confined() || old.Private().Confined()) && !s.Task.Reaches(old)
}

// IsOn reports whether the task is on the private network with an ID.
func (t *Task) IsOn(id string) bool {
	return slices.ContainsFunc(t.PrivateNetworks, func(n PrivateNetwork) bool { return n.ID == id })
}

// WithoutAliases returns a copy of some networks for a task that must get none of the original's requests.
func WithoutAliases(networks []PrivateNetwork) []PrivateNetwork {
	networks = slices.Clone(networks)
	for n := range networks {
		networks[n].Aliases = nil
	}
	return networks
}

// NetworksForBackups returns the private networks for the backups and restores of a job's volumes. The repository can be outside the
// cluster or in any service of the job's group, so the result has all of the group's networks, and none is internal.
func (s *State) NetworksForBackups(owner *Spec) []PrivateNetwork {
	if len(owner.Task.PrivateNetworks) == 0 {
		return nil
	}
	all := slices.Clone(owner.Task.PrivateNetworks)
	for _, j := range s.Jobs() {
		if other := j.Spec(); other.Group() == owner.Group() && other.Preview == owner.Preview {
			all = append(all, other.Task.PrivateNetworks...)
		}
	}
	var task Task
	for _, n := range all {
		if !task.IsOn(n.ID) && len(task.PrivateNetworks) < maxBlocks {
			task.PrivateNetworks = append(task.PrivateNetworks, PrivateNetwork{Name: n.Name, Shared: n.Shared, ID: n.ID})
		}
	}
	return task.PrivateNetworks
}
