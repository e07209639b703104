package job

import (
	"slices"
	"strings"
)

// NameOfInstance returns the name of the job that an instance's ID belongs to.
func NameOfInstance(id string) string {
	return strings.ReplaceAll(id[:max(0, strings.LastIndex(id, "."))], "_", "/")
}

// InstanceDNSName returns an instance's own name in DNS, without its team and domain: k3j2h4g5-17.train for train.k3j2h4g5-17.
func InstanceDNSName(i *Instance) string {
	return i.ID[strings.LastIndexByte(i.ID, '.')+1:] + "." + DNSName(i.Job)
}

// InstanceInDNS returns the instance with an InstanceDNSName, and its job. If the name has no instance, it returns nil and one of the
// jobs that it could belong to, if there are any.
func (s *State) InstanceInDNS(dnsName string) (_ *Instance, j *Job) {
	label, rest, _ := strings.Cut(dnsName, ".")
	matches := s.names.Root().Iterator()
	matches.SeekPrefix([]byte(rest + " "))
	for _, name, more := matches.Next(); more; _, name, more = matches.Next() {
		j = s.Job(name)
		if i := s.instanceWithID(strings.ReplaceAll(name, "/", "_") + "." + label); i != nil {
			return i, j
		}
	}
	return nil, j
}

// InstanceOfTask returns the instance that a task is, or whose pod it belongs to. It returns nil if that instance has ended.
func (s *State) InstanceOfTask(id string) *Instance {
	if i := s.instanceWithID(id); i != nil {
		return i
	}
	return s.instanceWithID(id[:max(0, strings.LastIndexByte(id, '.'))])
}

func (s *State) instanceWithID(id string) *Instance {
	list, _ := s.instances.Get([]byte(NameOfInstance(id)))
	if at, found := slices.BinarySearchFunc(list, id, func(i *Instance, id string) int { return strings.Compare(i.ID, id) }); found {
		return list[at]
	}
	return nil
}

// DNSKeyNote is the note that has the team's DNSKey.
const DNSKeyNote = "dns-key"

// DNSKey returns the key with which the team's tasks ask for names, or "".
func (s *State) DNSKey() string { return s.Notes[DNSKeyNote] }
