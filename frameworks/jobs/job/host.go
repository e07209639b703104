package job

import (
	"slices"
	"strings"

	iradix "github.com/hashicorp/go-immutable-radix/v2"
)

// InstancesWithHostname returns the instances that have the given generated host name, up to a limit. The name must be lowercase.
func (s *State) InstancesWithHostname(name string, most int) []*Instance {
	return s.instancesUnder("name "+name+" ", most)
}

// InstancesAt returns the instances whose containers have the given IP address, up to a limit. Different bridges can reuse an address.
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

// NoteHostname records the outermost container's ID as the instance's host name, if the instance has its own network.
// It never records a host name that the job chose, because the job could use that name to attract requests meant for
// another host. A job that needs a name must use an alias, which the policies check.
func (i *Instance) NoteHostname(t *Task, container string) {
	name := strings.ToLower(container)
	if t.Hostname == "" && len(t.Networks) > 0 && hostname().MatchString(name) {
		i.Hostname = name
	}
}

// hostKeys returns an instance's keys in State.hosts. i can be nil.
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
