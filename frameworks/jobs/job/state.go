package job

import (
	"iter"
	"maps"
	"slices"
	"strings"
	"time"

	iradix "github.com/hashicorp/go-immutable-radix/v2"

	"github.com/mezzo-cluster/mezzo/internal/cluster/ledger"
)

// State is everything that the scheduler stores about a team. Neither it nor anything in it is ever modified.
type State struct {
	// Framework is the ID of the team's framework, once it has one.
	Framework string
	Secrets   map[string][]byte
	Notes     map[string]string
	// Homes has the agent of each index, by the names of a job and a local volume with a space between. It outlives the job, as the data does.
	Homes map[string][]Home
	// Volumes has the records of the local volumes, by their keys.
	Volumes map[string]*LocalVolume
	// Releases has the releases of each group that was deployed as a whole.
	Releases Groups
	// Clones has the host names, by ID, of the agents that were listed together with another of that name and port, as cloned machines can be.
	// None of them is the successor of an agent, or has one.
	Clones map[string]string
	// Choice is what the master's policies have last given the team, where its configuration is silent.
	Choice Choice
	// Owner is the ID of the shared team that the state belongs to. It's empty if only a team block has used it.
	Owner string

	jobs *iradix.Tree[*Job]
	// instances has a sorted list for each job. It's read much more often than it changes.
	instances *iradix.Tree[[]*Instance]
	// names has the names of the jobs, by their dnsKey.
	names *iradix.Tree[string]
	// aliases has the names of the jobs, by each of their aliasKeys.
	aliases *iradix.Tree[string]
	// hosts has the IDs of the instances, by each of their hostKeys.
	hosts *iradix.Tree[string]
	meter usageMeter
}

// Choice is a role and a user. Either can be empty.
type Choice struct {
	Role string `json:"role,omitempty"`
	User string `json:"user,omitempty"`
}

// Change is the difference between two states.
type Change struct {
	Framework *string `json:"framework,omitempty"`
	Choice    *Choice `json:"choice,omitempty"`
	Owner     *string `json:"owner,omitempty"`
	// Empty values delete secrets, notes and homes.
	Homes   map[string][]Home `json:"homes,omitempty"`
	Clones  map[string]string `json:"twins,omitempty"`
	Secrets map[string][]byte `json:"secrets,omitempty"`
	Notes   map[string]string `json:"notes,omitempty"`
	// nil deletes a record.
	Volumes map[string]*LocalVolume `json:"volumes,omitempty"`
	// A job without Versions keeps those that it has.
	Jobs []*Job `json:"jobs,omitempty"`
	// Kept has the numbers of the earlier versions that jobs keep besides their Versions.
	Kept map[string][]int `json:"kept,omitempty"`
	// History says which of their earlier runs and ended instances jobs keep. Those come before the ones in Jobs.
	History map[string]History `json:"history,omitempty"`
	Removed []string           `json:"removed,omitempty"`
	// Releases replace those with the same group and number. After that, RemovedGroups lose all their releases.
	Releases      []*Release `json:"releases,omitempty"`
	RemovedGroups []string   `json:"removed_groups,omitempty"`
	// Instances that have ended are removed.
	Instances []*Instance `json:"instances,omitempty"`
	// Time is when the Instances have changed. Without it, the usage of those that end isn't counted.
	Time time.Time `json:"time,omitzero"`
	// EndedAt has, by ID, when instances have ended, if that was before Time.
	EndedAt map[string]time.Time `json:"ended_at,omitempty"`
	// Metered adds what all instances have held until then to the ledger. The first change that has it begins the counting.
	Metered time.Time `json:"metered,omitzero"`
	// Ledger replaces the ledger with one that is complete until Metered.
	Ledger ledger.Ledger[Consumer] `json:"ledger,omitempty"`
}

// History is a part of a job's Runs and of its Ended.
type History struct {
	Runs  Span `json:"runs,omitzero"`
	Ended Span `json:"ended,omitzero"`
}

// Span is a part of a list.
type Span struct {
	Skip int `json:"skip,omitempty"`
	Keep int `json:"keep"`
}

// extend returns a new list with a part of old, followed by more.
func extend[T any](old []T, s Span, more []T) []T {
	old = old[min(s.Skip, len(old)):]
	return slices.Concat(old[:min(s.Keep, len(old))], more)
}

// IsEmpty reports whether nothing has changed.
func (c Change) IsEmpty() bool {
	return c.Framework == nil && c.Choice == nil && c.Owner == nil && c.Metered.IsZero() && len(c.Releases)+len(c.RemovedGroups) == 0 &&
		len(c.Homes)+len(c.Volumes)+len(c.Clones)+len(c.Secrets)+len(c.Notes)+len(c.Jobs)+len(c.Removed)+len(c.Instances) == 0
}

// NewState returns a state without jobs.
func NewState() *State {
	return &State{
		jobs: iradix.New[*Job](), instances: iradix.New[[]*Instance](),
		names: iradix.New[string](), aliases: iradix.New[string](), hosts: iradix.New[string](),
	}
}

// HasData reports whether there are any jobs or secrets.
func (s *State) HasData() bool { return s.jobs.Len()+len(s.Secrets) > 0 }

// Job returns the job with a name, or nil.
func (s *State) Job(name string) *Job {
	j, _ := s.jobs.Get([]byte(name))
	return j
}

// JobInDNS returns the job with a DNSName, or nil. If there are several, such as db.shop and shop/db, it returns the one that sorts last.
func (s *State) JobInDNS(dnsName string) *Job {
	matches := s.names.Root().ReverseIterator()
	matches.SeekPrefix([]byte(dnsName + " "))
	_, name, _ := matches.Previous()
	return s.Job(name)
}

func dnsKey(name string) []byte { return []byte(DNSName(name) + " " + name) }

// Jobs returns all jobs, sorted by name.
func (s *State) Jobs() []*Job { return values(s.jobs) }

// Instances returns a job's instances that haven't ended, sorted by ID.
func (s *State) Instances(job string) []*Instance {
	list, _ := s.instances.Get([]byte(job))
	return slices.Clone(list)
}

// InstancesFrom yields a job's instances without copying the list. It starts at the nth, and wraps around. n must not be negative.
func (s *State) InstancesFrom(job string, n int) iter.Seq[*Instance] {
	list, _ := s.instances.Get([]byte(job))
	return func(yield func(*Instance) bool) {
		for i := range list {
			if !yield(list[(n+i)%len(list)]) {
				return
			}
		}
	}
}

func values[T any](tree *iradix.Tree[T]) (all []T) {
	tree.Root().Walk(func(_ []byte, v T) bool {
		all = append(all, v)
		return false
	})
	return all
}

// Export returns the change that makes this state out of a new one.
func (s *State) Export() Change {
	c := Change{Framework: &s.Framework, Homes: s.Homes, Clones: s.Clones, Secrets: s.Secrets, Notes: s.Notes, Jobs: s.Jobs(), Instances: slices.Concat(values(s.instances)...)}
	c.Volumes, c.Releases = s.Volumes, s.Releases.All()
	c.Metered, c.Ledger = s.meter.until, s.meter.ledger
	if s.Choice != (Choice{}) {
		c.Choice = &s.Choice
	}
	if s.Owner != "" {
		c.Owner = &s.Owner
	}
	return c
}

// Apply returns the state after a change.
func (s *State) Apply(c Change) *State {
	jobs, instances, names := s.jobs.Txn(), s.instances.Txn(), s.names.Txn()
	for _, j := range c.Jobs {
		if old := s.Job(j.Name); old != nil {
			j = c.complete(*j, old)
		} else {
			names.Insert(dnsKey(j.Name), j.Name)
		}
		jobs.Insert([]byte(j.Name), j)
	}
	for _, name := range c.Removed {
		jobs.Delete([]byte(name))
		names.Delete(dnsKey(name))
	}
	changed := map[string][]*Instance{}
	for _, i := range c.Instances {
		changed[i.Job] = append(changed[i.Job], i)
	}
	for name, changes := range changed {
		old, _ := instances.Get([]byte(name))
		if list := mergeInstances(old, changes); len(list) > 0 {
			instances.Insert([]byte(name), list)
		} else {
			instances.Delete([]byte(name))
		}
	}
	next := &State{
		s.Framework, Merge(s.Secrets, c.Secrets), Merge(s.Notes, c.Notes), Merge(s.Homes, c.Homes), mergeVolumes(s.Volumes, c.Volumes),
		s.Releases.After(c), Merge(s.Clones, c.Clones), s.Choice, s.Owner,
		jobs.Commit(), instances.Commit(), names.Commit(), s.indexAliases(c), s.indexHosts(c), s.meterAfter(c),
	}
	if c.Choice != nil {
		next.Choice = *c.Choice
	}
	if c.Owner != nil {
		next.Owner = *c.Owner
	}
	if c.Framework != nil {
		next.Framework = *c.Framework
	}
	return next
}

// complete returns j with the versions and history that it keeps from old.
func (c Change) complete(j Job, old *Job) *Job {
	if kept := c.Kept[j.Name]; j.Versions == nil {
		j.Versions = old.Versions
	} else if kept != nil {
		earlier := slices.DeleteFunc(slices.Clone(old.Versions), func(v *Version) bool { return !slices.Contains(kept, v.Number) })
		j.Versions = append(earlier, j.Versions...)
	}
	if j.Renderings == nil {
		j.Renderings = old.Renderings
	} else if len(j.Renderings) == 0 {
		j.Renderings = nil
	}
	if h, found := c.History[j.Name]; found {
		j.Runs, j.Ended = extend(old.Runs, h.Runs, j.Runs), extend(old.Ended, h.Ended, j.Ended)
	}
	return &j
}

// mergeInstances returns a new sorted list with the changes applied. It sorts changes in place. If an instance changes twice,
// the later change wins.
func mergeInstances(old, changes []*Instance) []*Instance {
	byID := func(a, b *Instance) int { return strings.Compare(a.ID, b.ID) }
	slices.SortStableFunc(changes, byID)
	merged := make([]*Instance, 0, len(old)+len(changes))
	for n, i := range changes {
		at, found := slices.BinarySearchFunc(old, i, byID)
		if merged, old = append(merged, old[:at]...), old[at:]; found {
			old = old[1:]
		}
		if i.Phase.Active() && (n+1 == len(changes) || changes[n+1].ID != i.ID) {
			merged = append(merged, i)
		}
	}
	return append(merged, old...)
}

// Merge returns secrets, notes or homes after some changes. It modifies neither map.
func Merge[T string | []byte | []Home](old, changes map[string]T) map[string]T {
	if len(changes) == 0 {
		return old
	}
	merged := maps.Clone(old) // much faster than adding each item, and a restart repeats this for every entry of the log
	if merged == nil {
		merged = map[string]T{}
	}
	for name, value := range changes {
		if merged[name] = value; len(value) == 0 {
			delete(merged, name)
		}
	}
	return merged
}
