package marathon

import (
	"cmp"
	"fmt"
	"math"
	"net/http"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/encoding/shell"
)

// check is an informational check. Marathon displays its result with the task, but doesn't act on the result.
type check struct {
	HTTP *struct {
		checkedPort
		Path   string `json:"path,omitempty"`
		Scheme string `json:"scheme,omitempty"`
	} `json:"http,omitempty"`
	TCP  *checkedPort `json:"tcp,omitempty"`
	Exec *struct {
		Command struct {
			Shell string   `json:"shell,omitempty"`
			Argv  []string `json:"argv,omitempty"`
		} `json:"command"`
	} `json:"exec,omitempty"`
	IntervalSeconds float64  `json:"intervalSeconds"`
	TimeoutSeconds  float64  `json:"timeoutSeconds"`
	DelaySeconds    *float64 `json:"delaySeconds,omitempty"`
}

type checkedPort struct {
	PortIndex *int `json:"portIndex,omitempty"`
	Port      int  `json:"port,omitempty"`
}

func (d *definition) completeChecks() {
	for n := range d.HealthChecks {
		h := &d.HealthChecks[n]
		h.Protocol, h.IntervalSeconds, h.TimeoutSeconds = strings.ToUpper(cmp.Or(h.Protocol, "HTTP")), cmp.Or(h.IntervalSeconds, 60), cmp.Or(h.TimeoutSeconds, 20)
		h.GracePeriodSeconds, h.MaxConsecutiveFailures = cmp.Or(h.GracePeriodSeconds, new(300.0)), cmp.Or(h.MaxConsecutiveFailures, new(3))
		// Load balancers copy each check that has a portIndex into their own config, so clear PortIndex if the check doesn't use it.
		if h.PortIndex = cmp.Or(h.PortIndex, new(0)); h.Protocol == "COMMAND" || h.Port != 0 {
			h.PortIndex = nil
		}
	}
	for n := range d.ReadinessChecks {
		r := &d.ReadinessChecks[n]
		r.Name, r.Protocol, r.Path = cmp.Or(r.Name, "readinessCheck"), strings.ToUpper(cmp.Or(r.Protocol, "HTTP")), cmp.Or(r.Path, "/")
		r.PortName, r.IntervalSeconds, r.TimeoutSeconds = cmp.Or(r.PortName, "http-api"), cmp.Or(r.IntervalSeconds, 30), cmp.Or(r.TimeoutSeconds, 10)
		if len(r.HTTPStatusCodesForReady) == 0 {
			r.HTTPStatusCodesForReady = []int{http.StatusOK}
		}
	}
	if c := d.Check; c != nil {
		c.IntervalSeconds, c.TimeoutSeconds = cmp.Or(c.IntervalSeconds, 60), cmp.Or(c.TimeoutSeconds, 20)
	}
}

func (t *translation) addChecks() {
	t.addHealthChecks()
	for n, r := range t.ReadinessChecks {
		t.require(n == 0, "readinessChecks", "an app can have only one")
		t.require(r.Protocol == "HTTP" || r.Protocol == "HTTPS", "readinessChecks/protocol", "must be HTTP or HTTPS")
		t.task.Ready = &job.Check{
			Path: rooted(r.Path), HTTPS: r.Protocol == "HTTPS", Statuses: r.HTTPStatusCodesForReady, AtAddress: true,
			Interval: seconds(r.IntervalSeconds), Timeout: seconds(r.TimeoutSeconds),
		}
		at := slices.IndexFunc(t.targets, func(p target) bool { return p.name == r.PortName })
		if t.require(at >= 0, "readinessChecks/portName", "the app has no port named %q", r.PortName) {
			t.aim(t.task.Ready, "readinessChecks", checkedPort{PortIndex: &at})
		}
	}
	if t.Check != nil {
		t.addCheck(t.Check)
	}
}

func rooted(path string) string { return "/" + strings.TrimPrefix(path, "/") }

// addHealthChecks adds the app's health checks to the task. Some checks, such as commands, can run only on the agent.
// The agent runs only a task's first check, so such a check is moved to the front.
func (t *translation) addHealthChecks() {
	for n, h := range t.HealthChecks {
		c, all := t.healthCheck(h), t.task.Health
		switch taken := len(all) > 0 && all[0].OnlyOnAgent(); {
		case taken && c.Command != "" && all[0].Command != "":
			t.warn(fmt.Sprint("healthChecks/", n), "ignored, because only the first COMMAND check runs, as in Marathon")
		case c.OnlyOnAgent():
			t.require(!taken, "healthChecks", "only one check can be a COMMAND, or use IPv6 or a port that isn't a declared host port")
			t.task.Health = slices.Insert(all, 0, c)
		case !taken && len(all) > 0 && all[0].AtAddress && !c.AtAddress:
			t.task.Health = slices.Insert(all, 0, c)
		default:
			t.task.Health = append(all, c)
		}
	}
}

func (t *translation) healthCheck(h healthCheck) job.Check {
	c := job.Check{
		Interval: seconds(h.IntervalSeconds), Timeout: seconds(h.TimeoutSeconds), Grace: seconds(max(*h.GracePeriodSeconds, h.DelaySeconds)),
		Failures: cmp.Or(*h.MaxConsecutiveFailures, math.MaxInt32), // in Marathon, 0 means that the task is never killed
	}
	protocol, ofMesos := strings.CutPrefix(h.Protocol, "MESOS_")
	switch protocol {
	case "COMMAND":
		c.Command = h.Command.Value
		t.require(c.Command != "", "healthChecks/command", "needs a value")
		return c
	case "HTTP", "HTTPS":
		c.Path, c.HTTPS = rooted(h.Path), protocol == "HTTPS"
	default:
		t.require(protocol == "TCP", "healthChecks/protocol", "must be HTTP, HTTPS, TCP, one of these after MESOS_, or COMMAND")
	}
	c.AtAddress, c.IPv6 = !ofMesos, ofMesos && strings.EqualFold(h.IPProtocol, "IPv6")
	t.require(c.IPv6 || strings.EqualFold(cmp.Or(h.IPProtocol, "IPv4"), "IPv4"), "healthChecks/ipProtocol", "must be IPv4, or IPv6 for a MESOS_ check")
	t.aim(&c, "healthChecks", checkedPort{h.PortIndex, h.Port})
	return c
}

func (t *translation) aim(c *job.Check, field string, p checkedPort) {
	if p.Port != 0 {
		if n := slices.IndexFunc(t.task.Ports, func(o job.Port) bool { return o.Protocol != "udp" && (o.To == p.Port || o.Static == p.Port) }); n >= 0 {
			c.Port = t.task.Ports[n].Name
		} else {
			c.Number = p.Port
		}
		return
	}
	if n := *cmp.Or(p.PortIndex, new(0)); t.require(n >= 0 && n < len(t.targets), field+"/portIndex", "the app has no port with the index %d", n) {
		if c.Number = t.targets[n].number; c.Number == 0 {
			c.Port = t.targets[n].name
		}
	}
}

func (t *translation) addCheck(from *check) {
	c := &job.Check{Interval: seconds(from.IntervalSeconds), Timeout: seconds(from.TimeoutSeconds)}
	switch {
	case t.task.Ready != nil:
		t.warn("check", "ignored, because the readiness check takes its place")
		return
	case from.HTTP != nil:
		c.Path, c.HTTPS = rooted(from.HTTP.Path), strings.EqualFold(from.HTTP.Scheme, "HTTPS")
		t.aim(c, "check/http", from.HTTP.checkedPort)
	case from.TCP != nil:
		t.aim(c, "check/tcp", *from.TCP)
	case from.Exec != nil:
		c.Command = cmp.Or(from.Exec.Command.Shell, shell.Quote(from.Exec.Command.Argv...))
		t.require(c.Command != "", "check/exec/command", "needs shell or argv")
	default:
		t.warn("check", "ignored, because it has none of http, tcp and exec")
		return
	}
	t.task.Watch = c
}

// checkResult converts the value of Instance.Watched to Marathon's format.
func checkResult(c *job.Check, result *int) object {
	switch {
	case c == nil || result == nil:
		return nil
	case c.Command != "":
		return object{"command": object{"exitCode": *result}}
	case c.Path != "":
		return object{"http": object{"statusCode": *result}}
	}
	return object{"tcp": object{"succeeded": *result == 1}}
}
