package compose

import (
	"cmp"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// The default resources of a service. Memory is in MB.
const (
	// defaultMemory is the default reservation. It's small, so that a project fits on a small machine.
	defaultMemory = 256
	// defaultMemoryLimit is enough for a stock database, and for a JVM, which sizes its heap at a quarter of the limit.
	defaultMemoryLimit = 2048
	// defaultFixedMemory is both the reservation and the limit if Options.FixedMemory is set.
	defaultFixedMemory = 1024
	defaultCPUs        = 0.1
)

func megabytes(size types.UnitBytes) float64 { return math.Ceil(float64(max(size, 0)) / (1 << 20)) }

// cpus rounds n to thousandths of a CPU. It never rounds down to 0, because 0 means no limit.
func cpus[T ~float32 | ~float64](n T) float64 {
	if n <= 0 {
		return 0
	}
	return max(math.Round(float64(n)*1000), 1) / 1000
}

func (s *service) resources() {
	r := &s.config.Deploy.Resources
	r.Limits, r.Reservations = cmp.Or(r.Limits, &types.Resource{}), cmp.Or(r.Reservations, &types.Resource{})
	s.processors(r)
	s.memory(r)
	s.gpus(r)
}

func (s *service) processors(r *types.Resources) {
	c := &s.config
	limit := cmp.Or(cpus(take(&r.Limits.NanoCPUs)), cpus(take(&c.CPUS)))
	if limit == 0 && c.CPUQuota > 0 {
		const defaultPeriod = 100_000
		limit = cpus(float64(take(&c.CPUQuota)) / float64(cmp.Or(take(&c.CPUPeriod), defaultPeriod)))
	}
	s.task.CPUs = cmp.Or(cpus(take(&r.Reservations.NanoCPUs)), min(defaultCPUs, cmp.Or(limit, defaultCPUs)))
	s.task.Limits = map[string]float64{"cpus": limit}
}

func (s *service) memory(r *types.Resources) {
	c, t := &s.config, s.task
	s.spec.SurviveOOM = true
	limit := megabytes(cmp.Or(take(&r.Limits.MemoryBytes), take(&c.MemLimit)))
	reserved := megabytes(cmp.Or(take(&r.Reservations.MemoryBytes), take(&c.MemReservation)))
	switch {
	case limit > 0 && s.fixedMemory && reserved > 0 && reserved != limit:
		t.Mem = limit
		s.noteFixedMemory()
	case limit > 0:
		t.Mem = cmp.Or(reserved, limit)
	case s.fixedMemory:
		t.Mem = max(reserved, defaultFixedMemory)
		limit = t.Mem
		s.noteFixedMemory()
	default:
		t.Mem, limit = cmp.Or(reserved, defaultMemory), max(2*reserved, defaultMemoryLimit)
		s.inform(key{"services"}, "a service without mem_limit can use up to %d MB, or twice its mem_reservation if that is more",
			defaultMemoryLimit)
	}
	if limit != t.Mem {
		t.Limits["mem"] = limit
	}
	if swap := take(&c.MemSwapLimit); swap != 0 {
		s.parameter("memswap_limit", "memory-swap", strconv.FormatInt(int64(swap), 10))
	}
}

// noteFixedMemory adds a note about Options.FixedMemory. The note is the same for all services, so it appears only once per project.
func (s *service) noteFixedMemory() {
	s.inform(key{"services"}, "each service reserves its whole mem_limit, by default %d MB, because your team's limits don't include mem",
		defaultFixedMemory)
}

func (s *service) gpus(r *types.Resources) {
	c := &s.config
	var capabilities []string
	for n := range c.Gpus {
		capabilities = append(capabilities, s.requestGPUs(&c.Gpus[n], s.key("gpus"))...)
	}
	for n := range r.Reservations.Devices {
		d, k := &r.Reservations.Devices[n], s.key("deploy", "resources", "reservations", "devices")
		if d.Driver != "nvidia" && !slices.Contains(d.Capabilities, "gpu") {
			s.refuse(k, "only GPUs can be reserved; write capabilities: [gpu], or name the device's file in devices")
		}
		capabilities = append(capabilities, s.requestGPUs(d, k)...)
	}
	if len(capabilities) > 0 { // as under Docker, the capabilities override the service's own NVIDIA_DRIVER_CAPABILITIES
		s.task.Env = job.Merge(s.task.Env, map[string]string{"NVIDIA_DRIVER_CAPABILITIES": strings.Join(capabilities, ",")})
	}
	if take(&c.Runtime) == "nvidia" && s.task.GPUs == 0 {
		s.task.GPUs = 1
		s.inform(s.key("runtime"), "the runtime nvidia becomes 1 GPU; use gpus with a count to get more")
	}
}

// requestGPUs adds a device request's GPUs to the task, and returns the NVIDIA driver capabilities that it asks for.
func (s *service) requestGPUs(d *types.DeviceRequest, k key) (capabilities []string) {
	d.Driver = ""
	var unknown []string
	for _, name := range take(&d.Capabilities) {
		switch name {
		case "gpu", "nvidia":
		case "compute", "compat32", "display", "graphics", "utility", "video":
			capabilities = append(capabilities, name)
		default:
			unknown = append(unknown, name)
		}
	}
	d.Capabilities = unknown
	count := max(int(take(&d.Count)), len(d.IDs))
	if count <= 0 {
		count = 1
		s.inform(k, "it gets 1 GPU instead of all, because a cluster's GPUs are shared; set count to get more")
	}
	s.task.GPUs += count
	return capabilities
}

var placementRule = regexp.MustCompile(`^\s*([^\s=!]+)\s*(==|!=)\s*(\S.*?)\s*$`)

func (s *service) placement() {
	p, k := &s.config.Deploy.Placement, s.key("deploy", "placement")
	for _, text := range take(&p.Constraints) {
		rule := placementRule.FindStringSubmatch(text)
		switch at := k.with("constraints", text); {
		case rule != nil && rule[1] == "node.role":
			s.warn(at, "the constraint %q has no effect: tasks run only on agents", text)
		case rule == nil || attribute(rule[1]) == "":
			s.refuse(at, "the constraint %q can't work; compare node.hostname, node.platform.os or node.labels.NAME with == or !=", text)
		case rule[2] == "==":
			s.constrain(job.Constraint{Attribute: attribute(rule[1]), Is: rule[3]})
		default:
			s.constrain(job.Constraint{Attribute: attribute(rule[1]), Unlike: regexp.QuoteMeta(rule[3])})
		}
	}
	for n := range p.Preferences {
		if name := attribute(p.Preferences[n].Spread); name != "" {
			s.spec.Spread, p.Preferences[n].Spread = append(s.spec.Spread, name), ""
		}
	}
	if p.MaxReplicas > 0 && s.spec.Type != job.System {
		s.constrain(job.Constraint{Attribute: "hostname", MaxPer: int(min(take(&p.MaxReplicas), job.MaxCount))})
	}
}

func (s *service) constrain(c job.Constraint) {
	if !slices.Contains(s.spec.Constraints, c) {
		s.spec.Constraints = append(s.spec.Constraints, c)
	}
}

// attribute returns the agent attribute that matches a Swarm node property, or "" if there is none.
func attribute(property string) string {
	for _, prefix := range []string{"node.labels.", "engine.labels."} {
		if name, found := strings.CutPrefix(property, prefix); found {
			return name
		}
	}
	return map[string]string{"node.hostname": "hostname", "node.platform.os": "os"}[property]
}
