package scheduler

import (
	"log/slog"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// Limits on the log lines about a team's events, in bytes. A short request can change a thousand deployments, and all teams share the log.
const (
	loggedPerSecond, loggedAtOnce = 64 << 10, 4 << 20
	// lineOverhead is the length of a line without its job and message.
	lineOverhead = 200
)

// eventLog logs the events of one team. The zero value is ready, and it is safe for concurrent use.
type eventLog struct {
	start   sync.Once
	room    *rate.Limiter
	warning rate.Sometimes
}

// log logs an event if it's about a deployment or a failure, and the team hasn't reached its limit.
func (l *eventLog) log(to *slog.Logger, ev job.Event) {
	switch i, d := ev.Instance, ev.Deployment; {
	case i == nil:
		if l.hasRoom(to, len(ev.Job)+len(d.Message)) {
			to.Info("deployment changed", "job", ev.Job, "phase", d.Phase, "message", d.Message)
		}
	case i.Phase == job.Failed || i.Phase == job.Lost:
		if l.hasRoom(to, len(ev.Job)+len(i.ID)+len(i.Message)) {
			to.Warn("instance ended", "job", ev.Job, "task", i.ID, "phase", i.Phase, "message", i.Message)
		}
	}
}

func (l *eventLog) hasRoom(to *slog.Logger, length int) bool {
	l.start.Do(func() { l.room, l.warning.Interval = rate.NewLimiter(loggedPerSecond, loggedAtOnce), time.Minute })
	if l.room.AllowN(time.Now(), lineOverhead+length) {
		return true
	}
	l.warning.Do(func() { to.Warn("too many events; some aren't logged") })
	return false
}
