package agent

import (
	"cmp"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"time"
	"unicode"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// If the results of a task's checks keep changing, it gets reportBurst updates at once, and then one per reportEvery.
const (
	reportBurst = 10
	reportEvery = 10 * time.Second
)

// outputEvery is how often a task gets an update if only the output of a failing check changes.
const outputEvery = 30 * time.Second

// health is the verdict of a health check.
type health uint8

const (
	healthUnknown health = iota
	healthGood
	healthBad
)

// results are what a task's checks have found.
type results struct {
	health health
	check  *mesos.CheckStatusInfo // nil without a check; replaced, never changed
	// Why the checks failed last time, also during the grace period. These are empty unless the task has checkDetailsLabel. They leave
	// out a command's output, which can differ every time.
	healthCause, checkCause string
}

func (r results) equal(o results) bool {
	return r.health == o.health && proto.Equal(r.check, o.check) && r.healthCause == o.healthCause && r.checkCause == o.checkCause
}

// checking is the state of a running task's checks. It has no record: the next agent takes the results from the task's
// last update, and counts failures from zero.
type checking struct {
	latest, reported results
	started          time.Duration // when the task did, on the monotonic clock
	failures         uint32        // of the health check, in a row
	why              string        // the health check failed last time; empty if it passed
	checkWhy         string        // the same for the check
	checkPassed      bool          // at least once
	skipping         bool          // the last probe was skipped
	spent            time.Duration // when the updates so far would be over at one per reportEvery
	told             string        // the message of the last update
	toldAt           time.Duration
	outputLost       map[TimerKind]bool // of each check's last probe; see containerizer.Probed
}

// message says why a check fails. It's empty if none does.
func (c *checking) message() string {
	switch {
	case c.why != "":
		return "Health check failed: " + c.why
	case c.checkWhy != "":
		return "Check failed: " + c.checkWhy
	}
	return ""
}

// refreshOutput makes the cause of a failure count as news if the output in the last update is outdated.
func (c *checking) refreshOutput(now time.Duration) {
	switch {
	case now-c.toldAt < outputEvery || c.message() == c.told:
	case c.why != "":
		c.reported.healthCause = ""
	default:
		c.reported.checkCause = ""
	}
}

// startChecks starts the checks of a task that has been reported as running, by this agent or an earlier one.
func (a *Agent) startChecks(t *task) {
	if len(t.facts.checks) == 0 {
		return
	}
	age := max(a.now.Wall.Sub(t.runningSince()), 0)
	last, _ := decode[mesos.TaskStatus]("status of task", t.id, t.stream.statuses[len(t.stream.statuses)-1]) // it was read before
	found := results{check: last.GetCheckStatus()}
	if last.GetHealthy() {
		found.health = healthGood
	} else if last != nil && last.Healthy != nil {
		found.health = healthBad
	}
	t.checking = &checking{latest: found, reported: found, started: a.now.Mono - age, outputLost: map[TimerKind]bool{}}
	for _, c := range t.facts.checks {
		a.setTimer(t.timer(c.timer), c.delay-age)
	}
}

// stopChecks ends a task's checks for good. The results of probes that are under way are ignored.
func (a *Agent) stopChecks(t *task) {
	if t.checking == nil {
		return
	}
	t.checking = nil
	for _, kind := range []TimerKind{TimerCheck, TimerHealth, TimerReport} {
		a.cancelTimer(t.timer(kind))
	}
}

// probe starts the probe that a timer stands for. Only its result sets the timer again, so probes never pile up.
func (a *Agent) probe(t *task, timer TimerKind) {
	for _, c := range t.facts.checks {
		if c.timer == timer {
			c.probe.Host, c.probe.Local = a.hostOf(c.target), c.target == toAdvertised
			c.probe.KeepOutput = t.facts.checkDetails
			if t.facts.checkQuiet { // the log gets a failing check's output only if the status can't
				c.probe.Quiet = !t.checking.outputLost[timer]
			}
			a.emit(Probe{Container: t.container().id, Probe: c.probe})
		}
	}
}

// hostOf returns a Probe.Host. Without an address of its own, an agent is known by its host name.
func (a *Agent) hostOf(to target) string {
	switch {
	case to == toLoopback:
		return ""
	case to == toAdvertised && a.cfg.IP != "" && !net.ParseIP(a.cfg.IP).IsUnspecified():
		return a.cfg.IP
	}
	return a.info.GetHostname()
}

func (a *Agent) probed(t *task, e containerizer.Probed) {
	state := t.checking
	if state == nil {
		return
	}
	c := &t.facts.checks[e.Index]
	known := state.latest.health
	cause := failure(c.probe.Kind, e)
	if cause == "" {
		known = healthGood
		state.checkPassed = state.checkPassed || c.timer == TimerCheck
	}
	a.setTimer(t.timer(c.timer), c.pause(known, state.checkPassed, a.now.Mono-state.started))
	skipped := e.Outcome == containerizer.ProbeSkipped
	switch {
	case skipped && !state.skipping:
		a.complain(slog.LevelInfo, t.framework().principal, "check skipped", slog.String("container", e.ID), slog.String("reason", e.Message))
	case skipped:
	case c.timer == TimerCheck:
		state.latest.check = checkStatus(c.probe.Kind, e)
		if t.facts.checkDetails {
			state.latest.checkCause, state.checkWhy = cause, withOutput(cause, e.Output)
		}
	default:
		if t.facts.checkDetails {
			state.latest.healthCause, state.why = cause, withOutput(cause, e.Output)
		}
		a.judge(t, c, withOutput(cause, e.Output))
	}
	state.skipping, state.outputLost[c.timer] = skipped, cause != "" && e.OutputLost
	state.refreshOutput(a.now.Mono)
	a.reportChecks(t)
}

// judge counts a result of the health check, and kills the task after too many failures. why is empty if it passed.
func (a *Agent) judge(t *task, c *check, why string) {
	state := t.checking
	if why == "" {
		state.latest.health, state.failures, state.why = healthGood, 0, ""
		return
	}
	if state.latest.health == healthUnknown && a.now.Mono-state.started < c.grace {
		return
	}
	if c.ofImage && state.latest.health == healthUnknown { // its grace period includes the retries
		state.failures = c.maxFailures - 1
	}
	state.latest.health, state.why = healthBad, why
	if state.failures++; state.failures < c.maxFailures || c.neverKills {
		return
	}
	if state.reported.health != healthBad {
		a.updateChecks(t) // it's the last one, so it needn't wait
	}
	a.log(slog.LevelInfo, "killing an unhealthy task", slog.String("framework", t.framework().id), slog.String("task", t.id),
		slog.String("reason", why))
	a.endTask(t, kill{cause: causeUnhealthy, by: "its health check (" + why + ")"}, a.killGrace(t, nil))
}

// failure returns why a result is unhealthy, or nothing if it's healthy.
func failure(kind containerizer.ProbeKind, e containerizer.Probed) string {
	switch {
	case e.Outcome != containerizer.ProbeAnswered:
		return cmp.Or(e.Message, "no answer")
	case kind == containerizer.ProbeCommand && e.Status != 0:
		return "command " + describeWait(e.Status)
	case kind == containerizer.ProbeHTTP && (e.Status < 200 || e.Status > 399):
		return fmt.Sprintf("HTTP status %d", e.Status)
	}
	return ""
}

// withOutput adds what a command has printed to the cause of its failure, on one line.
func withOutput(cause, output string) string {
	words := strings.FieldsFunc(output, func(r rune) bool { return r == ' ' || !unicode.IsPrint(r) })
	if cause == "" || len(words) == 0 {
		return cause
	}
	return cause + ": " + strings.Join(words, " ")
}

// checkStatus converts the result of a check. Without an answer, the status has only a type.
func checkStatus(kind containerizer.ProbeKind, e containerizer.Probed) *mesos.CheckStatusInfo {
	s, answered := &mesos.CheckStatusInfo{}, e.Outcome == containerizer.ProbeAnswered
	switch kind {
	case containerizer.ProbeCommand:
		s.Type, s.Command = mesos.CheckInfo_COMMAND.Enum(), &mesos.CheckStatusInfo_Command{}
		if answered && e.Status&waitSignal == 0 {
			s.Command.ExitCode = proto.Int32(int32(e.Status >> 8)) //nolint:gosec // an exit status
		}
	case containerizer.ProbeHTTP:
		s.Type, s.Http = mesos.CheckInfo_HTTP.Enum(), &mesos.CheckStatusInfo_Http{}
		if answered {
			s.Http.StatusCode = proto.Uint32(uint32(e.Status)) //nolint:gosec // three digits
		}
	case containerizer.ProbeTCP:
		s.Type, s.Tcp = mesos.CheckInfo_TCP.Enum(), &mesos.CheckStatusInfo_Tcp{}
		if answered || e.Outcome == containerizer.ProbeFailed {
			s.Tcp.Succeeded = &answered
		}
	}
	return s
}

// reportChecks makes an update if the results have changed. It waits until all earlier updates are acknowledged, so a
// framework that was away gets the latest results and not all of them.
func (a *Agent) reportChecks(t *task) {
	state := t.checking
	if state == nil || t.stream.first() != nil || state.latest.equal(state.reported) {
		return
	}
	if wait := state.spent - (reportBurst-1)*reportEvery - a.now.Mono; wait > 0 {
		a.setTimer(t.timer(TimerReport), wait)
		return
	}
	state.spent = max(state.spent, a.now.Mono) + reportEvery
	// After TASK_STARTING and TASK_RUNNING, each of these updates takes the place of the one before, also on disk.
	if n := len(t.stream.statuses); n > 2 {
		t.stream.statuses = t.stream.statuses[:n-1]
		a.writeAcknowledged(t)
	}
	a.updateChecks(t)
}

// updateChecks makes an update with one result that has changed, because an update has one reason.
func (a *Agent) updateChecks(t *task) {
	state := t.checking
	reason := mesos.TaskStatus_REASON_TASK_CHECK_STATUS_UPDATED
	if state.reported.health != state.latest.health || state.reported.healthCause != state.latest.healthCause {
		reason = mesos.TaskStatus_REASON_TASK_HEALTH_CHECK_STATUS_UPDATED
		state.reported.health, state.reported.healthCause = state.latest.health, state.latest.healthCause
	} else {
		state.reported.check, state.reported.checkCause = state.latest.check, state.latest.checkCause
	}
	state.told, state.toldAt = state.message(), a.now.Mono
	s := a.executorStatus(t, mesos.TaskState_TASK_RUNNING, state.told)
	s.Reason, s.CheckStatus = &reason, state.reported.check
	if state.reported.health != healthUnknown {
		s.Healthy = proto.Bool(state.reported.health == healthGood)
	}
	a.update(t, s)
}

// emptyCheckStatus returns what the updates that change a task's state say about its check, or nil if it has none.
func (t *task) emptyCheckStatus() *mesos.CheckStatusInfo {
	for _, c := range t.facts.checks {
		if c.timer == TimerCheck {
			return checkStatus(c.probe.Kind, containerizer.Probed{Outcome: containerizer.ProbeSkipped})
		}
	}
	return nil
}
