package job

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
	_ "time/tzdata" // every scheduler must know the same time zones

	"github.com/robfig/cron/v3"

	"github.com/mezzo-cluster/mezzo/internal/encoding/lazyregexp"
	"github.com/mezzo-cluster/mezzo/internal/encoding/regexcost"
)

// The limits of a job.
const (
	MaxCount = 10_000
	MaxPorts = 1000
	// MaxSize is for a spec in JSON without its ports, and also for the values of its secrets together.
	MaxSize   = 64 << 10
	maxBlocks = 32
	maxHealth = 8
	// maxDuration limits the length of a duration's text, which can have any number of leading zeros. Messages and events quote it.
	maxDuration = 32
)

var (
	jobName  = lazyregexp.New(`^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?([./][a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?)*$`)
	portName = lazyregexp.New(`^[a-z0-9][a-z0-9_-]{0,61}$`)
)

// problems collects what is wrong with a spec.
type problems []string

func (p *problems) require(ok bool, format string, args ...any) {
	if !ok && len(*p) < 10 {
		*p = append(*p, fmt.Sprintf(format, args...))
	}
}

func (p *problems) between(name string, v, low, high int) {
	p.require(v >= low && v <= high, "%s must be between %d and %d", name, low, high)
}

func (p *problems) duration(name string, d *Duration, fallback Duration) {
	*d = cmp.Or(*d, fallback)
	v, err := time.ParseDuration(string(*d))
	p.require(err == nil && len(*d) <= maxDuration && v >= 0 && v <= 366*24*time.Hour,
		`%s must be a duration of up to a year, such as "30s", not %.40q`, name, *d)
}

func (p *problems) variable(name string) {
	p.require(name != "" && !strings.ContainsAny(name, "=\x00"), "%.40q can't be the name of a variable", name)
}

// choice makes the first of the values the default.
func (p *problems) choice(name string, v *string, values ...string) {
	*v = cmp.Or(*v, values[0])
	p.require(slices.Contains(values, *v), "%s must be one of %q, not %.40q", name, values, *v)
}

func countTrue(conditions ...bool) int {
	return len(slices.DeleteFunc(conditions, func(c bool) bool { return !c }))
}

// Normalize fills in the defaults, and checks the spec. Afterwards, it shares no memory with any other.
func (s *Spec) Normalize() error {
	rest, ports := *s, s.Task.Ports
	rest.Task.Ports = nil
	data, err := json.Marshal(&rest)
	if len(data) > MaxSize {
		err = fmt.Errorf("it has more than %d KiB; use fetch blocks for large files", MaxSize>>10)
	}
	if err == nil {
		*s = Spec{}
		err = json.Unmarshal(data, s)
		s.Task.Ports = append([]Port(nil), ports...)
	}
	var p problems
	if p.require(err == nil, "%v", err); err == nil {
		s.normalize(&p)
	}
	if len(p) > 0 {
		return fmt.Errorf("%w %.130q: %s", ErrInvalid, s.Name, strings.Join(p, "; "))
	}
	return nil
}

func (s *Spec) normalize(p *problems) {
	p.require(len(s.Name) <= 128 && jobName().MatchString(s.Name),
		`a name has up to 128 lowercase letters, digits and dashes, such as "web" or "shop/db-1"`)
	p.choice("type", (*string)(&s.Type), string(Service), string(Batch), string(System))
	s.normalizeAutoscale(p)
	s.Count, s.Update, s.Restart = cmp.Or(s.Count, new(1)), cmp.Or(s.Update, &Update{}), cmp.Or(s.Restart, &Restart{})
	s.normalizeCount(p)
	p.require(s.Type != System || *s.Count == 1, "a system job has one instance on each agent; remove count")
	p.require(s.Type == Service || !s.Rebalance, "only services can rebalance")
	s.checkOneOff(p)
	t := &s.Task
	if max(len(s.After), len(s.AfterStart), len(s.Constraints), len(s.Affinities), len(s.Spread), len(t.Fetch), len(t.Volumes), len(t.Secrets), len(t.Files)+len(t.FileBlocks), len(t.Networks)) > maxBlocks ||
		len(t.Ports) > MaxPorts {
		p.require(false, "there can be at most %d dependencies, files, networks and blocks of each kind, but %d ports", maxBlocks, MaxPorts)
		return
	}
	s.normalizeBuilds(p)
	s.checkAnonymous(p)
	s.checkPreview(p)
	s.checkDependencies(p)
	s.Aliases = normalizeAliases(p, s.Aliases)
	s.normalizeQueue(p)
	s.normalizeParameters(p)
	s.checkDispatches(p)
	s.normalizeRoutes(p)
	s.normalizeFrontDoor(p)
	s.defaultCheckedPort()
	t.checkPublishing(p)
	t.normalizeExposures(p)
	s.normalizePrivateNetworks(p)
	t.normalize(p)
	s.checkGPUs(p)
	s.normalizeKeptPorts(p)
	s.Update.normalize(p, s.Type, t.FrontDoor != nil)
	s.Restart.normalize(p, s.Type)
	s.checkAtMostOne(p)
	s.checkMembers(p)
	s.checkPlacement(p)
	s.normalizeTemplates(p)
	if s.PatternCost() > regexcost.Budget {
		p.require(false, `the regular expressions are too complex together; use fewer or shorter ones with fewer groups and alternatives, and avoid \p and (?i), above all with characters beyond ASCII`)
		return
	}
	steps := 0
	for _, c := range s.Constraints {
		steps += c.check(p)
		p.require(c.Weight == 0, "only an affinity has a weight")
		p.require(s.Type != System || c.selects(), "the constraints of a system job can use only is, like and unlike")
	}
	for i, c := range s.Affinities {
		steps += c.check(p)
		p.require(c.selects(), "an affinity can use only is, like and unlike")
		p.between("weight", c.Weight, -100, 100)
		s.Affinities[i].Weight = cmp.Or(c.Weight, 50)
	}
	p.require(steps <= maxJobSteps, "the regular expressions are too slow to match together; use fewer or shorter ones, and avoid counts such as {100}")
	s.checkNetworks(p)
	s.normalizeCron(p)
}

func (s *Spec) normalizeCron(p *problems) {
	if c := s.Cron; c != nil {
		p.require(s.Type == Batch, `cron needs type = "batch"`)
		p.choice("cron.overlap", &c.Overlap, "skip", "wait", "replace")
		c.TimeZone = cmp.Or(c.TimeZone, "UTC")
		_, err := c.Next(time.Unix(0, 0))
		p.require(err == nil, `cron: %.200v; a schedule looks like "30 2 * * MON-FRI", "@daily" or "@every 10m"`, err)
	}
}

func (t *Task) normalize(p *problems) {
	p.require(t.Command != "" || len(t.Args) > 0 || t.Image != "" || len(t.Containers) > 0, "the task needs command, args or image")
	p.require(t.Command == "" || len(t.Args) == 0, "the task can have command or args, not both")
	p.require(t.Image != "" || !t.Privileged && len(t.DockerParameters) == 0, "privileged and docker_parameters need an image")
	p.require(len(t.Health) == 0 || !choose(t.ImageHealthCheck, false), "the task can have image_health_check or health blocks, not both")
	t.CPUs, t.Mem = cmp.Or(t.CPUs, 0.1), cmp.Or(t.Mem, 128)
	p.require(t.CPUs >= 0.001 && t.CPUs <= 1e6, "cpus must be between 0.001 and 1000000")
	p.require(t.Mem >= 1 && t.Disk >= 0 && max(t.Mem, t.Disk) <= 1e10, "mem and disk must be positive numbers of megabytes")
	for name, limit := range t.Limits {
		request, found := map[string]float64{"cpus": t.CPUs, "mem": t.Mem}[name]
		p.require(found && (limit == 0 || limit >= request && limit <= 1e10), "the limit of %.40q must be for cpus or mem, and not below what the task gets", name)
	}
	p.require(!t.ShareIPC || t.ShmSize == 0, "a task that shares its agent's IPC namespace can't size /dev/shm")
	p.between("gpus", t.GPUs, 0, 1000)
	p.duration("kill_timeout", &t.KillTimeout, "10s")
	p.between("the number of env_aliases", len(t.EnvAliases), 0, 2*maxBlocks+2*len(t.Ports))
	for _, name := range slices.AppendSeq(slices.Collect(maps.Keys(t.Env)), maps.Keys(t.EnvAliases)) {
		p.variable(name)
	}
	t.normalizePorts(p)
	t.checkMounts(p)
	t.checkUploads(p)
	t.normalizeIdentities(p)
	t.checkUlimits(p)
	t.checkProcess(p)
	for _, s := range t.Secrets {
		if s.Env != "" {
			p.variable(s.Env)
		}
		p.require(countTrue(s.Env != "", s.File != "", s.Pull, s.Repository) == 1, "secret %.40q needs one of env, file and pull", s.Name)
		p.require(!s.Pull || t.Image != "", "secret.pull needs an image")
		p.require(!s.isLogin(), "a task can't have the secret %.100q; agents pull with that login anyway", s.Name)
	}
	t.normalizeChecks(p)
	t.checkImageReady(p)
	t.normalizeContainers(p)
	t.normalizeResources(p)
}

func (t *Task) normalizePorts(p *problems) {
	names, protocols := map[string]bool{}, map[int]string{}
	for i := range t.Ports {
		port := &t.Ports[i]
		p.require(portName().MatchString(port.Name), "port %.40q: a name has lowercase letters, digits and dashes", port.Name)
		p.choice("port.protocol", &port.Protocol, "tcp", "udp", "tcp,udp")
		if port.Static != 0 {
			protocols[port.Static] += port.Protocol
		}
		p.require(!names[port.Name] && slices.Contains([]string{"", port.Protocol, "tcpudp", "udptcp"}, protocols[port.Static]),
			"port %.40q has the name or number of another", port.Name)
		names[port.Name] = true
		p.between("port.static", port.Static, 0, 65535)
		p.between("port.prefer", port.Prefer, 0, 65535)
		p.require(port.Static == 0 || port.Prefer == 0, "port %.40q can have static or prefer, not both", port.Name)
		p.require(!port.Keep || port.Prefer != 0, "port %.40q has keep, so it needs a number in prefer", port.Name)
		p.between("port.to", port.To, 0, 65535)
	}
}

func (t *Task) normalizeChecks(p *problems) {
	p.between("the number of health checks", len(t.Health), 0, maxHealth)
	for i := range t.Health {
		h := &t.Health[i]
		h.normalize(p, t, "health")
		p.duration("health.grace", &h.Grace, "1m")
		h.Failures = cmp.Or(h.Failures, 3)
		p.between("health.failures", h.Failures, 1, 1<<31-1)
		p.require(i == 0 || !h.IsCommand(), "only the first health check can be a command")
		p.require(i == 0 || h.IsCommand() || !h.OnlyOnAgent(), "only the first health check can have loopback, a number or ipv6")
		p.require(i == 0 || h.OnlyOnAgent() || !t.IsPrivate(h.Port), "only the first health check can use a private port")
		p.require(len(h.Statuses) == 0 && h.StartInterval == "", "only a ready check has statuses and start_interval")
	}
	p.require(t.Ready == nil || t.Watch == nil, "the task can have ready or watch, not both")
	if r := cmp.Or(t.Ready, t.Watch); r != nil {
		r.normalize(p, t, "ready")
		p.duration("ready.start_interval", new(r.StartInterval), "0s")
		p.require(r.Grace == "" && r.Failures == 0 && !r.IPv6, "only a health check has grace, failures and ipv6")
	}
}

func (s *Spec) checkAtMostOne(p *problems) {
	if !s.AtMostOne {
		return
	}
	p.require(s.Type == Service, "only a service can have at_most_one")
	p.require(s.Update.Strategy == Rolling, "at_most_one needs a rolling update, because other strategies run new instances beside the old ones")
	p.require(s.Restart.Unreachable.Value() == 0, "with at_most_one, an unreachable instance is never replaced; remove restart.unreachable")
}

// maxCheckPath limits the length of a check's path. The scheduler runs hundreds of checks at a time, and each holds several copies of the path.
const maxCheckPath = 2 << 10

func (c *Check) normalize(p *problems, t *Task, block string) {
	p.duration(block+".interval", &c.Interval, "2s")
	p.duration(block+".timeout", &c.Timeout, "5s")
	p.require(c.Command == "" || len(c.Args) == 0, "a %s check can have command or args, not both", block)
	p.require(!c.IsCommand() || c.Port+c.Path == "", "a %s check has either a command, or a port and a path", block)
	p.require(!c.Loopback || !c.IsCommand() && !c.AtAddress, "a %s check with loopback can't have a command or at_address", block)
	if number := portNumber(c.Port); number != 0 && c.Number == 0 && t.PortIndex(c.Port) < 0 {
		c.Port, c.Number = "", int(number)
	}
	p.between(block+".number", c.Number, 0, 65535)
	p.require(c.IsCommand() || c.Number != 0 || t.PortIndex(c.Port) >= 0,
		"the %s check needs a block like: port %.40q {}, or the number of a port in the container, as in port = 8080",
		block, cmp.Or(c.Port, "http"))
	p.require(c.Path == "" || c.Path[0] == '/', "%s.path must begin with /", block)
	p.require(len(c.Path) <= maxCheckPath, "%s.path can have up to %d bytes", block, maxCheckPath)
}

func (u *Update) normalize(p *problems, t Type, frontDoor bool) {
	p.choice("update.strategy", &u.Strategy, Rolling, Canary, BlueGreen)
	p.require(t == Service || u.Strategy == Rolling, "only services have canary and blue-green updates")
	// The network gives a machine's ports to its newest front door, so two can run side by side.
	overlaps := frontDoor && *cmp.Or(u.MaxSurge, new(1)) > 0
	if t == System && !overlaps {
		u.MaxSurge, u.MaxUnavailable = cmp.Or(u.MaxSurge, new(0)), cmp.Or(u.MaxUnavailable, 1)
		p.require(*u.MaxSurge == 0, "a system job has one instance on each agent; remove max_surge")
	}
	if u.Strategy == Canary {
		u.Canaries = cmp.Or(u.Canaries, 1)
	}
	p.require(u.Strategy == Canary || u.Canaries == 0, `update.canaries needs strategy = "canary"`)
	u.MaxSurge, u.MaxFailures, u.AutoRollback = cmp.Or(u.MaxSurge, new(1)), cmp.Or(u.MaxFailures, new(3)), cmp.Or(u.AutoRollback, new(true))
	p.between("update.max_surge", *u.MaxSurge, 0, MaxCount)
	p.between("update.max_unavailable", u.MaxUnavailable, 0, MaxCount)
	p.between("update.canaries", u.Canaries, 0, MaxCount)
	p.between("update.max_failures", *u.MaxFailures, 0, MaxCount)
	p.require(*u.MaxSurge+u.MaxUnavailable != 0, "with max_surge = 0, an update needs max_unavailable = 1 or more")
	p.duration("update.healthy_for", &u.HealthyFor, "5s")
	p.duration("update.drain", &u.Drain, "5s")
	p.duration("update.deadline", &u.Deadline, "10m")
}

func (r *Restart) normalize(p *problems, t Type) {
	p.duration("restart.delay", &r.Delay, "1s")
	p.duration("restart.max_delay", &r.MaxDelay, "5m")
	p.duration("restart.unreachable", &r.Unreachable, "0s")
	p.duration("restart.timeout", &r.Timeout, "0s")
	r.Factor = cmp.Or(r.Factor, 2)
	p.require(r.Factor >= 1 && r.Factor <= 1000, "restart.factor must be between 1 and 1000")
	p.between("restart.retries", r.RetryLimit(), 0, 100)
	r.checkPolicy(p, t)
}

// selects reports whether the constraint looks only at an agent, and not at other instances.
func (c Constraint) selects() bool { return c.Is+c.Like+c.Unlike != "" }

// check returns the steps of the constraint's expression.
func (c Constraint) check(p *problems) int {
	conditions := countTrue(c.Is != "", c.Like != "", c.Unlike != "", c.MaxPer != 0, c.GroupBy != 0, c.Same)
	p.require(c.Attribute != "" && conditions == 1, "the rule for %.40q needs one of is, like, unlike, max_per, group_by and same", c.Attribute)
	p.require(min(c.MaxPer, c.GroupBy) >= 0, "max_per and group_by must be positive")
	_, steps, err := c.Pattern()
	p.require(err == nil, "the rule for %.40q: %v", c.Attribute, err)
	return steps
}

// Next returns when the job is due next.
func (c *Cron) Next(after time.Time) (time.Time, error) {
	// With this prefix, a zone in the schedule is an error. The library panics on some.
	schedule, err := cron.ParseStandard("TZ=" + c.TimeZone + " " + withSundayFirst(c.Schedule))
	if err != nil {
		return time.Time{}, err
	}
	// A field of only commas matches nothing. The library would search five years, minute by minute.
	if s, ok := schedule.(*cron.SpecSchedule); ok && min(s.Minute, s.Hour) == 0 {
		return time.Time{}, errors.New("it has no minute or no hour")
	}
	next := schedule.Next(after)
	// The library can return a time in the past if clocks have just gone back in the middle of an hour.
	for from := after; !next.IsZero() && !next.After(after); next = schedule.Next(from) {
		from = from.Add(time.Second).Truncate(time.Minute).Add(time.Minute - time.Second) // the next end of a minute
	}
	if next.IsZero() {
		return next, errors.New("there is no such day")
	}
	return next, nil
}
