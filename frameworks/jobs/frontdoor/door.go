package frontdoor

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

type door struct {
	job      *job.Job
	instance *job.Instance
}

func (d door) settings() *job.FrontDoor { return d.job.TaskOf(d.instance).FrontDoor }

// doorsOf returns the running front doors of all teams. installed is set if any front door job exists and isn't stopped.
func doorsOf(states map[string]*job.State) (running []door, installed bool) {
	for _, state := range states {
		for _, j := range state.Jobs() {
			isDoor := j.Spec().Task.FrontDoor != nil
			installed = installed || isDoor && !j.Stopped
			if !isDoor && len(j.Renderings) == 0 {
				continue
			}
			for i := range state.InstancesFrom(j.Name, 0) {
				if i.Phase == job.Running && j.TaskOf(i).FrontDoor != nil {
					running = append(running, door{j, i})
				}
			}
		}
	}
	return running, installed
}

// Targets returns the addresses that the running front doors send requests to. It reads them from the front doors' files.
// Only the latest files are stored, so known is false while any front door still has older ones.
func Targets(states map[string]*job.State) (addresses map[string]bool, known bool) {
	addresses, read := map[string]bool{}, map[*job.Rendering]bool{}
	doors, _ := doorsOf(states)
	for _, d := range doors {
		r := d.job.Rendering(d.instance.Revision)
		if r == nil { // the job is being stopped
			continue
		}
		if d.instance.Templated.Delivered < r.Generation {
			if files, _ := r.Deliverable(d.job.TaskOf(d.instance).Templates(), d.instance.Templated); len(files) > 0 {
				return nil, false
			}
		}
		if !read[r] {
			read[r] = true
			addTargets(addresses, r)
		}
	}
	return addresses, true
}

func addTargets(addresses map[string]bool, r *job.Rendering) {
	for _, f := range r.Files {
		for line := range strings.Lines(f.Content) {
			rest, isServer := strings.CutPrefix(line, " server ")
			if !isServer {
				continue
			}
			name, _, _ := strings.Cut(rest, " ")
			if server, err := netip.ParseAddrPort(name); err == nil {
				addresses[server.Addr().String()] = true
			}
		}
	}
}

// Exporters returns the sorted addresses at which monitoring can read the front doors' metrics. The states are keyed by team name.
func Exporters(states map[string]*job.State) (addresses []string) {
	doors, _ := doorsOf(states)
	for _, d := range doors {
		// The address comes from the executor, so it isn't trusted.
		if address, err := netip.ParseAddr(d.instance.IP); err == nil && address.Is4() && address.IsGlobalUnicast() {
			addresses = append(addresses, netip.AddrPortFrom(address, job.DoorMetrics).String())
		}
	}
	slices.Sort(addresses)
	return addresses
}
