package command

import (
	"context"
	"slices"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

const maxListedInstances = 5

// printPorts prints the addresses of ports that have a preferred number, because that number may not have been
// available. For a preview, it prints all ports.
func (a *app) printPorts(ctx context.Context, jobs []job.Spec) {
	if a.detach || a.output == "json" {
		return
	}
	for _, spec := range jobs {
		if !slices.ContainsFunc(spec.Task.Ports, func(p job.Port) bool { return p.Prefer != 0 || spec.Preview }) {
			continue
		}
		s, err := a.statusOf(ctx, spec.Name)
		if err != nil { // only warn, because the job was submitted successfully
			warn("%s: find its ports: %v", spec.Name, err)
			continue
		}
		serving, _ := job.Split(s.Instances, (*job.Instance).Serving)
		for _, i := range serving[:min(len(serving), maxListedInstances)] {
			printPortsOf(i, &spec)
		}
		if len(serving) > maxListedInstances {
			say("%s: for the other instances, run: mezzo job status %[1]s", spec.Name)
		}
	}
}

func printPortsOf(i *job.Instance, s *job.Spec) {
	t := &s.Task
	for _, bound := range i.PublishedPorts() {
		switch n := t.PortIndex(bound.Name); {
		case n >= 0 && s.Preview:
			say("%s: port %s is at %s", i.Job, bound.Name, addressOf(i, bound))
		case n < 0 || t.Ports[n].Prefer == 0:
		case t.Ports[n].Prefer == bound.Number:
			say("%s: port %d is at %s", i.Job, bound.Number, addressOf(i, bound))
		default:
			say("%s: port %d is at %s, because its agent has no free port %[2]d to offer", i.Job, t.Ports[n].Prefer, addressOf(i, bound))
		}
	}
}
