package agent

import (
	"log/slog"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
)

// exitSlack is how much longer than its tasks' grace period an agent waits when it shuts down.
const exitSlack = 30 * time.Second

// exit is the state of a shutdown.
type exit struct {
	reason  string
	leaving bool // an operator asked for it: the agent gives up its id and unregisters
	done    bool
}

// shutdown kills all tasks and then ends the agent.
func (a *Agent) shutdown(reason string, leaving bool) {
	if a.exit != nil {
		return
	}
	level := slog.LevelWarn
	if leaving {
		level = slog.LevelInfo
	}
	a.log(level, "agent shutting down", slog.String("reason", reason))
	a.exit = &exit{reason: reason, leaving: leaving}
	a.cancelTimer(TimerID{Kind: TimerRegister})
	a.setTimer(TimerID{Kind: TimerExit}, a.cfg.ShutdownGrace+exitSlack)
	a.eachExecutor(a.shutDown)
	a.eachTask(func(t *task) { a.endTask(t, kill{cause: causeShutdown}, a.shutdownGrace(t.executor)) })
	a.budget.Then(a.exitIfDone)
}

// exitIfDone ends an agent that is shutting down once none of its tasks and executors has a container.
func (a *Agent) exitIfDone() {
	if a.exit == nil || a.exit.done {
		return
	}
	for _, f := range a.frameworks {
		for _, e := range f.current {
			if e.stage == stageAlive {
				return
			}
		}
		for _, t := range f.tasks {
			if !terminal(t.state) {
				return
			}
		}
	}
	a.exit.done = true
	a.cancelTimer(TimerID{Kind: TimerExit})
	if !a.exit.leaving {
		a.emit(Exit{Failed: true, Reason: a.exit.reason})
		return
	}
	a.eachTask(a.forget)
	a.budget.Then(func() {
		clear(a.operations) // they are forgotten with the id
		a.sync(ForgetAgent{}, func(Synced) {
			if a.link.registered {
				a.send(&linkv1.ToMaster{Body: &linkv1.ToMaster_Unregister{Unregister: &linkv1.Unregister{}}})
			}
			a.emit(Exit{Reason: a.exit.reason})
		})
	})
}

func (a *Agent) exitLate() {
	if a.exit == nil || a.exit.done {
		return
	}
	a.exit.done = true
	a.emit(Exit{Failed: true, Reason: a.exit.reason + "; some tasks did not end in time"})
}
