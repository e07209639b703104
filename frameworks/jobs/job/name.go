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
		list, _ := s.instances.Get([]byte(name))
		id := strings.ReplaceAll(name, "/", "_") + "." + label
		if at, found := slices.BinarySearchFunc(list, id, func(i *Instance, id string) int { return strings.Compare(i.ID, id) }); found {
			return list[at], j
		}
	}
	return nil, j
}

// DNSKeyNote is the note that has the team's DNSKey.
const DNSKeyNote = "dns-key"

// DNSKey returns the key with which the team's tasks ask for names, or "".
func (s *State) DNSKey() string { return s.Notes[DNSKeyNote] }
