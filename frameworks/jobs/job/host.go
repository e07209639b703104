package job

import (
	"slices"
	"strings"

	iradix "github.com/hashicorp/go-immutable-radix/v2"
)

// InstancesWithHostname returns up to most instances whose containers have a generated host name, which must be in lowercase.
func (s *State) InstancesWithHostname(name string, most int) []*Instance {
	return s.instancesUnder("name "+name+" ", most)
}

// InstancesAt returns up to most instances whose containers have an address. Addresses on a bridge aren't unique.
func (s *State) InstancesAt(ip string, most int) []*Instance {
	return s.instancesUnder("address "+ip+" ", most)
}

func (s *State) instancesUnder(prefix string, most int) (found []*Instance) {
	s.hosts.Root().WalkPrefix([]byte(prefix), func(_ []byte, id string) bool {
		found = append(found, s.instanceWithID(id))
		return len(found) == most
	})
	return found
}

// NoteHostname sets the host name of an instance with its own network, given the ID of its outermost container. It ignores a name that the
// job has chosen, which could attract the requests for another host. Only an alias may do that, because policies check aliases.
func (i *Instance) NoteHostname(t *Task, container string) {
	name := strings.ToLower(container)
	if t.Hostname == "" && len(t.Networks) > 0 && hostname.MatchString(name) {
		i.Hostname = name
	}
}

// hostKeys returns the keys that an instance, which can be nil, has in State.hosts.
func hostKeys(i *Instance) (keys []string) {
	if i == nil || !i.Phase.Active() {
		return nil
	}
	if i.Hostname != "" {
		keys = append(keys, "name "+i.Hostname+" "+i.ID)
	}
	if i.IP != "" && i.IP != i.Address {
		keys = append(keys, "address "+i.IP+" "+i.ID)
	}
	return keys
}

// indexHosts returns the index of host names and addresses after a change.
func (s *State) indexHosts(c Change) *iradix.Tree[string] {
	index, latest := s.hosts.Txn(), make(map[string]*Instance, len(c.Instances))
	for _, i := range c.Instances {
		latest[i.ID] = i
	}
	for id, i := range latest {
		before, after := hostKeys(s.instanceWithID(id)), hostKeys(i)
		if slices.Equal(before, after) {
			continue
		}
		for _, key := range before {
			index.Delete([]byte(key))
		}
		for _, key := range after {
			index.Insert([]byte(key), id)
		}
	}
	return index.Commit()
}
