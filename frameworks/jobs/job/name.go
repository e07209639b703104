package job

import (
	"slices"
	"strings"
)

// NameOfInstance returns the name of the job that an instance's ID belongs to.
func NameOfInstance(id string) string {
	return strings.ReplaceAll(id[:max(0, strings.LastIndex(id, "."))], "_", "/")
}

// InstanceDNSName returns an instance's DNS name, without the team and domain. The ID train.k3j2h4g5-17 becomes k3j2h4g5-17.train.
func InstanceDNSName(i *Instance) string {
	return i.ID[strings.LastIndexByte(i.ID, '.')+1:] + "." + DNSName(i.Job)
}

// InstanceInDNS looks up an instance and its job by InstanceDNSName. If the job exists but the instance doesn't, it returns only the job.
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

// InstanceOfTask returns the instance for a task ID, or nil if the instance has ended. It also accepts the ID of a pod's task.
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

// DNSKeyNote is the entry in State.Notes that stores the team's DNSKey.
const DNSKeyNote = "dns-key"

// DNSKey returns the key that the team's tasks use for DNS queries, or "".
func (s *State) DNSKey() string { return s.Notes[DNSKeyNote] }
