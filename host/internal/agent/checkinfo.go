package agent

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/task/runas"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// Limits on the work that a task's checks cause in the agent.
const (
	minCheckInterval = time.Second
	maxCheckPath     = 4096
)

// The task labels for what CheckInfo and HealthCheck can't say.
const (
	checkAddressLabel  = "check_address"
	healthAddressLabel = "health_check_address"
	checkSchemeLabel   = "check_scheme"
	checkDetailsLabel  = "check_details"
	checkQuietLabel    = "check_quiet"
	startIntervalLabel = "check_start_interval"
)

// target is where probes go. No label can name an address, so a task can't have its agent probe other machines.
type target uint8

const (
	toLoopback   target = iota
	toHostname          // the container's address, or else the agent's host name
	toAdvertised        // the container's address, or else the one that the agent advertises
)

func labeled(ti *mesos.TaskInfo, key, value string) bool {
	return slices.ContainsFunc(ti.GetLabels().GetLabels(), func(l *mesos.Label) bool { return l.GetKey() == key && l.GetValue() == value })
}

// labeledDuration returns the value of a label, but at least a second. It returns 0 unless the value is a positive duration.
func labeledDuration(ti *mesos.TaskInfo, key string) time.Duration {
	for _, l := range ti.GetLabels().GetLabels() {
		if l.GetKey() != key {
			continue
		}
		if d, err := time.ParseDuration(l.GetValue()); err == nil && d > 0 {
			return max(fromSeconds(d.Seconds()), minCheckInterval)
		}
	}
	return 0
}

func readTarget(ti *mesos.TaskInfo, label string) target {
	switch {
	case labeled(ti, label, "task"):
		return toHostname
	case labeled(ti, label, "advertised"):
		return toAdvertised
	}
	return toLoopback
}

// check describes a task's check or its health check.
type check struct {
	timer           TimerKind           // TimerCheck or TimerHealth
	probe           containerizer.Probe // without its command
	delay, interval time.Duration
	target          target
	startInterval   time.Duration // replaces the interval until the check has passed, unless it's 0
	// Only health checks have these.
	grace       time.Duration
	maxFailures uint32
	ofImage     bool // see addImageCheck
	neverKills  bool
}

// readChecks returns a task's check and its health check, as far as it has them.
func readChecks(ti *mesos.TaskInfo) ([]check, error) {
	var all []check
	if info := ti.GetCheck(); info != nil {
		c, err := readCheck(info)
		if err != nil {
			return nil, fmt.Errorf("the task's check is invalid: %w", err)
		}
		c.target, c.probe.TLS = readTarget(ti, checkAddressLabel), labeled(ti, checkSchemeLabel, "https")
		c.startInterval = labeledDuration(ti, startIntervalLabel)
		all = append(all, c)
	}
	if info := ti.GetHealthCheck(); info != nil {
		c, err := readHealthCheck(info)
		if err != nil {
			return nil, fmt.Errorf("the task's health check is invalid: %w", err)
		}
		c.target, c.probe.Index = readTarget(ti, healthAddressLabel), len(all)
		all = append(all, c)
	}
	return all, nil
}

var errCheckType = errors.New("its type is unknown")

func readCheck(info *mesos.CheckInfo) (c check, err error) {
	c = newCheck(TimerCheck, info.GetDelaySeconds(), info.GetIntervalSeconds(), info.GetTimeoutSeconds())
	switch info.GetType() {
	case mesos.CheckInfo_COMMAND:
		c.probe.Kind = containerizer.ProbeCommand
	case mesos.CheckInfo_HTTP:
		err = c.setTarget(containerizer.ProbeHTTP, info.GetHttp().GetPort(), info.GetHttp().GetPath())
	case mesos.CheckInfo_TCP:
		err = c.setTarget(containerizer.ProbeTCP, info.GetTcp().GetPort(), "")
	default:
		err = errCheckType
	}
	return c, err
}

func readHealthCheck(info *mesos.HealthCheck) (c check, err error) {
	c = newCheck(TimerHealth, info.GetDelaySeconds(), info.GetIntervalSeconds(), info.GetTimeoutSeconds())
	c.grace, c.maxFailures = fromSeconds(info.GetGracePeriodSeconds()), info.GetConsecutiveFailures()
	switch http, tcp := info.GetHttp(), info.GetTcp(); info.GetType() {
	case mesos.HealthCheck_COMMAND:
		c.probe.Kind = containerizer.ProbeCommand
	case mesos.HealthCheck_HTTP:
		c.probe.TLS, c.probe.IPv6 = http.GetScheme() == "https", http.GetProtocol() == mesos.NetworkInfo_IPv6
		err = c.setTarget(containerizer.ProbeHTTP, http.GetPort(), http.GetPath())
	case mesos.HealthCheck_TCP:
		c.probe.IPv6 = tcp.GetProtocol() == mesos.NetworkInfo_IPv6
		err = c.setTarget(containerizer.ProbeTCP, tcp.GetPort(), "")
	default:
		err = errCheckType
	}
	return c, err
}

func newCheck(timer TimerKind, delay, interval, timeout float64) check {
	return check{
		timer: timer, delay: fromSeconds(delay), interval: max(fromSeconds(interval), minCheckInterval),
		probe: containerizer.Probe{Timeout: fromSeconds(timeout)},
	}
}

func (c *check) setTarget(kind containerizer.ProbeKind, port uint32, path string) error {
	if port == 0 || port > math.MaxUint16 {
		return fmt.Errorf("there is no port %d", port)
	}
	if len(path) > maxCheckPath || path != "" && !strings.HasPrefix(path, "/") {
		return fmt.Errorf("its path must start with '/' and have at most %d bytes", maxCheckPath)
	}
	c.probe.Kind, c.probe.Port, c.probe.Path = kind, uint16(port), path
	return nil
}

// fromSeconds converts any number to a duration that can be added to a time without overflow.
func fromSeconds(s float64) time.Duration {
	const longest = 1e9 // about 30 years
	if s > 0 {
		return time.Duration(min(s, longest) * float64(time.Second))
	}
	return 0
}

// command returns the command of a check, or nil if it's of another type.
func (c *check) command(ti *mesos.TaskInfo) *mesos.CommandInfo {
	switch {
	case c.probe.Kind != containerizer.ProbeCommand:
		return nil
	case c.timer == TimerHealth:
		return ti.GetHealthCheck().GetCommand()
	}
	return ti.GetCheck().GetCommand().GetCommand()
}

// probes returns the probes of a task's checks with their commands.
func (t *task) probes(ti *mesos.TaskInfo) []containerizer.Probe {
	var all []containerizer.Probe
	for _, c := range t.facts.checks {
		c.probe.Command = command(c.command(ti))
		all = append(all, c.probe)
	}
	return all
}

// refuseCheckUsers returns an error if a check names another user than the task's. Policies have only allowed that one.
func (t *task) refuseCheckUsers(ti *mesos.TaskInfo, frameworkUser string) error {
	for _, c := range t.facts.checks {
		if asked, own := c.command(ti).GetUser(), runas.Task(ti, frameworkUser, ""); asked != "" && asked != own {
			return fmt.Errorf("a check asks for the user %.80q, but checks run as the task's user, %.80q", asked, own)
		}
	}
	return nil
}
