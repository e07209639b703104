package job

import (
	"fmt"
	"slices"
	"strings"
)

// HasSeparate reports whether a job asks for several local volumes under v's name, so that its instances needn't share a machine.
// That's the case for an anonymous volume, for a system job, and for a service or gang whose instances can't be together:
// each must be its volume's only writer, or constraints or a static port keep them apart.
func (s *Spec) HasSeparate(v Volume) bool {
	if v.Anonymous || s.Type == System {
		return true
	}
	most := s.MostInstances()
	spreads := slices.ContainsFunc(s.Constraints, func(c Constraint) bool { return c.GroupBy > 1 || c.MaxPer > 0 && c.MaxPer < most })
	collides := most > 1 && slices.ContainsFunc(s.Task.Ports, func(p Port) bool { return p.Static != 0 })
	return (s.Type == Service || s.Gang) && (v.Exclusive() || spreads || collides)
}

// MostInstances returns the highest count that a job can have without an update.
func (s *Spec) MostInstances() int {
	if s.Autoscale != nil {
		return s.Autoscale.Max
	}
	return *s.Count
}

// namesakeNotes warns of each volume name that means different data on several machines, unless the job has asked for that.
func (s *State) namesakeNotes(spec *Spec) (notes []string) {
	for _, v := range spec.Task.Volumes {
		if !v.Local() || v.Anonymous || spec.Type == System || spec.HasSeparate(v) && spec.MostInstances() > 1 {
			continue
		}
		var hosts []string
		for _, r := range s.Volumes {
			if r.Name == v.Name && r.InService() && !r.Unexpected {
				hosts = append(hosts, r.At.Host)
			}
		}
		if slices.Sort(hosts); len(hosts) > 1 {
			notes = append(notes, fmt.Sprintf("%.300s each have their own volume %.100s, and an instance sees only the one on its machine; %s",
				strings.Join(hosts, " and "), v.Name, NamesakeAdvice))
		}
	}
	return notes
}

// NamesakeAdvice is for a job that finds its volume's name on several machines.
const NamesakeAdvice = "to merge them, see docs/reference/jobs.md#one-name-on-several-machines"
