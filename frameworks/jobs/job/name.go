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

// InstanceInDNS returns the instance with the given InstanceDNSName, and its job. If there is no such instance, the
// instance is nil. The job is still returned if the rest of the name matches a job.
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

// InstanceOfTask returns the instance that a task ID belongs to, including the tasks of a pod. It returns nil if the instance has ended.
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

// DNSKeyNote is the name of the note that stores the team's DNSKey.
const DNSKeyNote = "dns-key"

// DNSKey returns the key that the team's tasks use for DNS queries, or "".
func (s *State) DNSKey() string { return s.Notes[DNSKeyNote] }
