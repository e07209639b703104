package core

import (
	"fmt"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/batch"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

const withParameters = `job %q { type = "batch"; parameter "IN" {} parameter "MODE" { default = "fast" } task { command = %q; %s } %s }`

func (w *world) dispatch(name, id, input string) (string, error) {
	r, err := w.Dispatch(name, job.Dispatch{ID: id, Parameters: map[string]string{"IN": input}}, "")
	w.step()
	return r.Job, err
}

func TestDispatch(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "a")
	w.done(w.Submit(job.Submission{Secrets: map[string][]byte{"key": []byte("1")}}))
	const before = `job "before" { type = "batch"; task { command = "true"; user = %q } }`
	w.submit(before+withParameters, "a", "t", "true", `secret "key" { env = "KEY" }`, `count = 2; priority = 5; after = ["before"]`)
	w.pass(5)
	w.equal([]int{w.launches, len(w.state.Job("t").Runs)}, "[1 0]")

	for _, id := range []string{"x", "y", "x"} {
		name, err := w.dispatch("t", id, id)
		w.equal([]any{name, err}, "[t/dispatch-"+id+" <nil>]")
		w.restart()
	}
	w.pass(1)
	spec := w.state.Job("t/dispatch-y").Current().Spec
	w.equal([]any{len(w.tasks), spec.Priority, job.Usage(spec.Parameters), job.Usage(w.cache.Jobs["t"].Spec().Parameters)},
		`[4 5 [IN="y"] [MODE="fast"] IN=... [MODE="fast"]]`)

	// Neither new input nor a new secret makes a dispatch run again.
	w.pass(3)
	w.submit(before, "b")
	w.done(w.Submit(job.Submission{Secrets: map[string][]byte{"key": []byte("2")}}))
	w.pass(5)
	w.equal([]any{w.launches, w.cache.Jobs["t/dispatch-x"].Current().Number, w.cache.Jobs["t/dispatch-x"].LastRun().Phase}, "[6 1 succeeded]")
	w.checkStore()
}

func TestBadDispatches(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "a")
	w.submit(withParameters, "t", "x", "", "")
	_, err := w.dispatch("t", "x", "1")
	w.must(err)
	_, err = w.Dispatch("t", job.Dispatch{ID: "y", Parameters: map[string]string{"PATH": "/"}}, "")
	w.contains(err, `it has no parameter "PATH"; the parameter IN is missing; it takes IN=... [MODE="fast"]`)
	for want, d := range map[string][3]string{
		"not found": {"u", "y", "1"}, "use another ID": {"t", "x", "2"}, "lowercase": {"t", "a/b", "1"}, "zero byte": {"t", "y", "\x00"},
		"or is a dispatch": {"t/dispatch-x", "y", "1"},
	} {
		_, err := w.dispatch(d[0], d[1], d[2])
		w.contains(err, want)
	}
	_, err = w.Submit(w.parse(`job "b" { after = ["t"]; task { command = "x" } }`))
	w.contains(err, "never runs by itself")
	_, err = w.Submit(job.Submission{Jobs: []job.Spec{*w.cache.Jobs["t"].Spec()}, Restart: true})
	w.contains(err, "run it with `mezzo job dispatch`")
	w.done(w.Submit(job.Submission{Stop: []string{"t"}}))
	_, err = w.dispatch("t", "y", "1")
	w.contains(err, "is stopped")
}

func TestEndedDispatchesAreRemoved(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "a")
	w.submit(withParameters+withParameters, "good", "true", `volume "data" { name = "data"; shared = true }`, "", "bad", "false", "", "")
	_, err := w.dispatch("bad", "x", "1")
	w.must(err)
	const dispatches = batch.KeptDispatches + 50
	for n := range dispatches {
		_, err := w.dispatch("good", fmt.Sprint(n), "1")
		if w.must(err); n%10 == 9 {
			w.pass(1)
		}
	}
	w.pass(5)
	w.equal(len(w.state.Jobs()), fmt.Sprint(3+dispatches))
	w.restart()
	w.pass(int(batch.ResultTime.Seconds()))
	w.equal([]int{len(w.state.Jobs()), len(w.state.Homes)}, fmt.Sprint([]int{3 + batch.KeptDispatches, batch.KeptDispatches}))
	w.equal([]bool{w.state.Job("bad/dispatch-x") != nil, w.state.Job("good/dispatch-49") != nil, w.state.Job("good/dispatch-50") != nil}, "[true false true]")
	w.checkStore()
}

func TestParameterizedJobsAndEndedDispatchesCountAsNoInstances(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "a")
	w.submit(withParameters, "t", "x", "cpus = 100", "count = 10000")
	for n := range 5 {
		_, err := w.dispatch("t", fmt.Sprint(n), "1")
		if w.must(err); n == 3 { // end a dispatch, because one more would exceed the team's memory limit
			w.Runs.End(w.cache.Jobs["t/dispatch-0"], job.Failed, "")
		}
	}
}

func TestPurgeEndsDispatches(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "a")
	w.submit(withParameters+withParameters, "t", "endless", "", "", "other", "endless", "", "")
	for _, name := range []string{"t", "other"} {
		_, err := w.dispatch(name, "x", "x")
		w.must(err)
	}
	w.pass(3)
	r, err := w.Submit(job.Submission{Stop: []string{"t"}, Purge: true})
	w.done(r, err)
	w.pass(3)
	w.equal([]any{r.Versions, len(w.state.Jobs()), len(w.tasks)}, "[map[t:1 t/dispatch-x:1] 2 1]")
}
