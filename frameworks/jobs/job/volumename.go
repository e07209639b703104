package job

import "strings"

// VolumeRefs returns pointers to the volumes of a task and of its containers.
func (t *Task) VolumeRefs() (all []*Volume) {
	for n := range t.Volumes {
		all = append(all, &t.Volumes[n])
	}
	for n := range t.Containers {
		all = append(all, t.Containers[n].Task.VolumeRefs()...)
	}
	return all
}

// LocalVolumes returns the names of the local volumes that are assigned to an agent in s.Homes.
func (s *State) LocalVolumes() map[string]bool {
	names := map[string]bool{}
	for key := range s.Homes {
		_, name, _ := strings.Cut(key, " ")
		names[strings.TrimSuffix(name, anonymousMark)] = true
	}
	return names
}
