package agent

import (
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/loop"
)

// Forgetting thousands of tasks takes a second. So when a framework is removed, the agent forgets only forgetAtOnce of its ended tasks right away.
// The others wait in their principal's queue, and a timer continues with one batch at a time.
//
// The master no longer counts the tasks in that queue. To keep them from piling up, each new task of the principal pushes one out.
const forgetAtOnce, forgetEvery = 250, 100 * time.Millisecond

// forgetSoon forgets the tasks that had ended when their framework was removed.
func (a *Agent) forgetSoon(f *framework, ended []*task) {
	if len(ended) > forgetAtOnce {
		if len(a.ended[f.principal]) == 0 {
			a.setTimer(forgetTimer(f.principal), forgetEvery)
		}
		a.ended[f.principal] = append(a.ended[f.principal], ended[forgetAtOnce:]...)
		ended = ended[:forgetAtOnce]
	}
	loop.Each(a.budget, ended, a.forgetEnded)
	a.budget.Then(func() { a.completeFramework(f) })
}

// forgetNextBatch handles a principal's TimerForget.
func (a *Agent) forgetNextBatch(principal string) {
	if len(a.ended[principal]) > forgetAtOnce {
		a.setTimer(forgetTimer(principal), forgetEvery)
	}
	a.forgetOldest(principal, forgetAtOnce)
}

// forgetOldest forgets up to n tasks in a principal's queue.
func (a *Agent) forgetOldest(principal string, n int) {
	queue := a.ended[principal]
	if n = min(n, len(queue)); n == 0 {
		return
	}
	if a.ended[principal] = queue[n:]; n == len(queue) {
		delete(a.ended, principal)
		a.cancelTimer(forgetTimer(principal))
	}
	loop.Each(a.budget, queue[:n], a.forgetEnded)
	a.budget.Then(func() { clear(queue[:n]) }) // the rest of the queue would keep them in memory
}

func (a *Agent) forgetEnded(t *task) {
	f := t.framework()
	if a.frameworks[f.id] != f {
		return
	}
	if len(t.stream.waiting) == 1 { // a busy master may have dropped it, and would then hold the task's resources forever
		a.sendUpdate(t)
	}
	a.forget(t)
	a.completeFramework(f)
}

func forgetTimer(principal string) TimerID { return TimerID{Kind: TimerForget, Key: principal} }
