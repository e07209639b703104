package compose

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

func duration(d *types.Duration) job.Duration {
	if d == nil {
		return ""
	}
	return job.Duration(time.Duration(*d).String())
}

// dependencies translates depends_on. That covers links and volumes_from too, because compose-go adds them to depends_on.
func (s *service) dependencies() {
	all := take(&s.config.DependsOn)
	for _, name := range sortedKeys(all) {
		d, other := all[name], s.services[name]
		if other == nil {
			s.inform(s.key("depends_on", name), "it doesn't wait for %q, which isn't enabled", name)
			continue
		}
		s.waitsFor = append(s.waitsFor, other)
		s.dependencyOptions(other, &d)
		switch take(&d.Condition) {
		case types.ServiceConditionCompletedSuccessfully:
			other.spec.Type = job.Batch
			s.inform(other.key(), "it's a batch job, because other services wait until it has completed")
			fallthrough
		case types.ServiceConditionHealthy:
			s.spec.After = append(s.spec.After, other.spec.Name)
		default:
			s.spec.AfterStart = append(s.spec.AfterStart, other.spec.Name)
		}
		s.warnOfLeftovers(s.key("depends_on", name), d)
	}
}

// dependencyOptions translates a dependency's `restart` and `required` keys. As under Docker, `links` implies `restart`.
func (s *service) dependencyOptions(other *service, d *types.ServiceDependency) {
	options := job.Dependency{Job: other.spec.Name, Restart: take(&d.Restart), Optional: !take(&d.Required)}
	if options.Optional && d.Condition == types.ServiceConditionHealthy {
		options.Timeout = timeToUnhealthy(cmp.Or(other.config.HealthCheck, &types.HealthCheckConfig{}))
	}
	if options.Restart || options.Optional {
		s.spec.Dependencies = append(s.spec.Dependencies, options)
	}
}

// timeToUnhealthy returns how long Docker waits before it marks a container unhealthy if its check never passes.
func timeToUnhealthy(h *types.HealthCheckConfig) job.Duration {
	const dockersInterval, dockersRetries = 30 * time.Second, 3
	const longest = 24 * time.Hour
	retries := cmp.Or(*cmp.Or(h.Retries, new(uint64(0))), dockersRetries)
	seconds := duration(h.StartPeriod).Value().Seconds() + float64(retries)*cmp.Or(duration(h.Interval).Value(), dockersInterval).Seconds()
	return job.Duration(time.Duration(min(seconds, longest.Seconds()) * float64(time.Second)).String())
}

// startAfter makes this service wait until the other service has started, unless that would create a cycle.
func (s *service) startAfter(other *service) {
	if !slices.Contains(other.appendTo(nil), s) && !slices.Contains(s.waitsFor, other) && other.count() > 0 {
		s.waitsFor, s.spec.AfterStart = append(s.waitsFor, other), append(s.spec.AfterStart, other.spec.Name)
	}
}

func (s *service) replicas() {
	d := s.config.Deploy
	s.spec.Meta = orNil(take(&d.Labels))
	switch mode := take(&d.Mode); {
	case mode == "global" && s.spec.Type != job.Batch:
		s.spec.Type = job.System
		return
	case mode == "replicated-job":
		s.spec.Type = job.Batch
	case mode != "" && mode != "replicated":
		s.refuse(s.key("deploy", "mode"), "deploy.mode %s can't work here; use replicated, or global for a service that keeps running", mode)
	}
	s.spec.Count = cmp.Or(take(&s.config.Scale), take(&d.Replicas))
}

// count returns the service's maximum number of replicas.
func (s *service) count() int {
	if a := s.spec.Autoscale; a != nil {
		return a.Max
	}
	return *cmp.Or(s.spec.Count, new(1))
}

const maxRetries = 100

// restartPolicy reads deploy.restart_policy, and `restart` for what that leaves open. The last result is the key for messages.
func (s *service) restartPolicy() (condition, attempts string, from key) {
	condition, attempts, _ = strings.Cut(take(&s.config.Restart), ":")
	p := s.config.Deploy.RestartPolicy
	if p == nil {
		return condition, attempts, s.key("restart")
	}
	if n := take(&p.MaxAttempts); n != nil {
		attempts = strconv.FormatUint(*n, 10)
	}
	return cmp.Or(take(&p.Condition), condition, "any"), attempts, s.key("deploy", "restart_policy")
}

func (s *service) restart() {
	condition, attempts, from := s.restartPolicy()
	var r job.Restart
	switch condition {
	case "":
		r.When = job.OnFailure
	case types.RestartPolicyNo, "none", "false":
		r.When, r.Retries = job.OnFailure, new(0)
	case types.RestartPolicyOnFailure:
		r.When, r.Retries = job.OnFailure, s.retries(attempts, from)
	case types.RestartPolicyAlways, types.RestartPolicyUnlessStopped, "any":
		if s.spec.Type == job.Batch {
			s.warn(from, "restart %s has no effect on a batch job, which runs until it has succeeded once", condition)
		}
		if attempts != "" {
			s.warn(from.with("max_attempts"), "max_attempts has no effect unless the condition is on-failure")
		}
	default:
		s.refuse(from, "restart can be no, always, unless-stopped, on-failure or on-failure:N, not %q", condition)
	}
	switch s.spec.Type {
	case job.System:
		if r.When != "" && condition != "" {
			s.warn(from, "restart %s has no effect: a global service is always restarted", condition)
		}
		r = job.Restart{}
	case job.Batch:
		if r.When = ""; condition == types.RestartPolicyOnFailure {
			r.Retries = cmp.Or(r.Retries, new(maxRetries))
		}
	}
	if p := s.config.Deploy.RestartPolicy; p != nil {
		r.Delay = duration(take(&p.Delay))
	}
	if r != (job.Restart{}) {
		s.spec.Restart = &r
	}
}

// retries parses a retry limit, and returns nil if there's no limit. As in Docker, "" and "0" both mean no limit.
func (s *service) retries(attempts string, from key) *int {
	n, err := strconv.Atoi(cmp.Or(attempts, "0"))
	switch {
	case err != nil || n < 0:
		s.refuse(from, "on-failure takes a number of retries, as in on-failure:3, not %q", attempts)
	case n > maxRetries:
		s.inform(from, "it's restarted at most %d times", maxRetries)
		return new(maxRetries)
	case n > 0:
		return &n
	}
	return nil
}

// healthcheck translates `healthcheck` into a ready check, not a health check, because Docker doesn't stop unhealthy containers.
func (s *service) healthcheck() {
	h := cmp.Or(s.config.HealthCheck, &types.HealthCheckConfig{})
	switch {
	case take(&h.Disable) || len(h.Test) > 0 && h.Test[0] == "NONE":
		s.config.HealthCheck, s.task.ImageHealthCheck = nil, new(false)
		return
	case s.spec.Type == job.Batch:
		if take(&s.config.HealthCheck) != nil {
			s.warn(s.key("healthcheck"), "healthcheck has no effect on a batch job")
		}
		return
	case len(h.Test) == 0:
		s.task.ImageReady = &job.ImageReady{Interval: duration(take(&h.Interval)), Timeout: duration(take(&h.Timeout))}
	default:
		s.task.Ready, s.task.ImageHealthCheck = s.readyCheck(h), new(false)
	}
	const usualDeadline = 10 * time.Minute
	if start := duration(take(&h.StartPeriod)).Value(); start > usualDeadline/2 {
		s.spec.Update = &job.Update{Deadline: job.Duration((start + usualDeadline).String())}
	}
}

func (s *service) readyCheck(h *types.HealthCheckConfig) *job.Check {
	const dockersTimeout, dockersStartInterval job.Duration = "30s", "5s"
	test := take(&h.Test)
	if strings.Join(test[1:], "") == "" {
		s.refuse(s.key("healthcheck", "test"), `the test needs a command, as in ["CMD", "pg_isready"]`)
	}
	check := &job.Check{Args: test[1:], Interval: duration(take(&h.Interval)), Timeout: cmp.Or(duration(take(&h.Timeout)), dockersTimeout)}
	if test[0] == "CMD-SHELL" {
		check.Args, check.Command = nil, strings.Join(test[1:], " ")
	}
	// The first check runs immediately and usually fails, so retry soon even if there is no start_period.
	check.StartInterval = duration(take(&h.StartInterval))
	if check.StartInterval == "" && check.Interval.Value() > dockersStartInterval.Value() {
		check.StartInterval = dockersStartInterval
	}
	return check
}
