package opa

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"slices"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/plugins/authorizer-opa/decisionlog"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

const (
	shadowFlag = "--serve-shadow-policies"
	// shadowTimeout limits the time for one request, so that a slow rule doesn't hold up the others.
	shadowTimeout = 5 * time.Second
	// shadowKillTime is how long a job may run before the process is killed, in case a built-in function ignores shadowTimeout.
	shadowKillTime = time.Minute
	// shadowMemory is the heap size at which a shadow process exits.
	shadowMemory = 512 << 20
)

// shadowJob asks a shadow process to load the policies at Path. If Path is empty, the job instead asks the process to
// decide Request, and to compare the result with the active policies' answer.
type shadowJob struct {
	Path, Package string
	Teams         teams

	Request authorizer.Request
	// The active policies' answer is in Decisions or, if that is nil, in Filter.
	Decisions []authorizer.Decision
	Filter    decisionlog.Result
	Revision  string
	At        time.Time
	// When Request filters a list, its objects may be incomplete. Fields names the fields that are known not to have been left out.
	Fields []string
}

type shadowResult struct {
	// Revision is the revision of the last policies that compiled.
	Revision, Problem string
	Warnings          []string
	// Differences has an entry for each object. If time ran out, the entries for the last objects are missing.
	Differences []authorizer.Difference
}

// shadowProcess evaluates shadow policies. It's a separate process because OPA can't limit a rule's memory use, and a
// mistake in an untested rule must not take down the plugin that makes the real decisions.
type shadowProcess struct {
	cmd     *exec.Cmd
	jobs    io.WriteCloser
	results *json.Decoder
	stderr  bytes.Buffer
}

func startShadowProcess(ctx context.Context) (_ *shadowProcess, err error) {
	self := "/proc/self/exe" // this is the running binary, even if an upgrade has replaced the file on disk
	if runtime.GOOS != "linux" {
		if self, err = os.Executable(); err != nil {
			return nil, fmt.Errorf("start their process: %w", err)
		}
	}
	p := &shadowProcess{cmd: exec.CommandContext(ctx, self, shadowFlag)}
	p.cmd.Args[0], p.cmd.Stderr = "authorizer-opa", &p.stderr
	jobs, errIn := p.cmd.StdinPipe()
	results, errOut := p.cmd.StdoutPipe()
	if err = errors.Join(errIn, errOut); err == nil {
		err = p.cmd.Start()
	}
	if err != nil {
		return nil, fmt.Errorf("start their process: %w", err)
	}
	p.jobs, p.results = jobs, json.NewDecoder(results)
	return p, nil
}

// do runs a job. If it returns an error, the process is no longer running.
func (p *shadowProcess) do(job []byte) (r shadowResult, err error) {
	defer time.AfterFunc(shadowKillTime, func() { _ = p.cmd.Process.Kill() }).Stop()
	if _, err = p.jobs.Write(job); err == nil {
		err = p.results.Decode(&r)
	}
	if err != nil {
		return r, fmt.Errorf("their process ended, and will be started again: %s", p.end())
	}
	return r, nil
}

// end kills the process, and returns the first line of its stderr, or else its exit status.
func (p *shadowProcess) end() string {
	_ = p.cmd.Process.Kill()
	_ = p.cmd.Wait()
	first, _, _ := strings.Cut(p.stderr.String(), "\n")
	return cmp.Or(first, p.cmd.ProcessState.String())
}

// ServeShadow must be called first in main. If an Authorizer started this program as its shadow process, ServeShadow
// evaluates shadow policies until the process exits. Otherwise, it returns at once.
func ServeShadow() {
	if len(os.Args) != 2 || os.Args[1] != shadowFlag {
		return
	}
	runtime.GOMAXPROCS(1)
	debug.SetMemoryLimit(shadowMemory * 3 / 4)
	_ = os.WriteFile("/proc/self/oom_score_adj", []byte("1000"), 0o600) // if the plugin's cgroup runs out of memory, kill this process first
	jobs, busy := make(chan shadowJob), time.NewTicker(time.Hour)
	go func() { // this goroutine also exits the process if the plugin dies
		for in := json.NewDecoder(os.Stdin); ; {
			var job shadowJob
			if in.Decode(&job) != nil {
				os.Exit(0)
			}
			jobs <- job
		}
	}()
	go func() {
		for heap := []metrics.Sample{{Name: "/memory/classes/heap/objects:bytes"}}; ; <-busy.C {
			if metrics.Read(heap); heap[0].Value.Uint64() > shadowMemory {
				fmt.Fprintf(os.Stderr, "they need more than %d MiB of memory\n", shadowMemory>>20)
				os.Exit(1)
			}
		}
	}()
	var e shadowEvaluator
	for out := json.NewEncoder(os.Stdout); ; {
		job := <-jobs
		busy.Reset(10 * time.Millisecond)
		_ = out.Encode(e.run(context.Background(), job)) // if this fails, the plugin is gone, and the stdin reader exits the process
		busy.Stop()
	}
}

// shadowEvaluator has the last policies that compiled, if any.
type shadowEvaluator struct{ *comparer }

// load reads the policy files. If they don't compile, it keeps the previous policies. Either way, it applies the teams in the shadowJob.
func (s *shadowEvaluator) load(ctx context.Context, job shadowJob) (r shadowResult) {
	p, err := load(ctx, []string{job.Path}, job.Package, time.Now())
	switch r.Problem = errorText(err); {
	case s.comparer != nil && (err != nil || p.revision == s.revision):
		p = s.policy
	case err != nil:
		return r
	}
	if p, err = p.withTeams(ctx, job.Teams); err != nil {
		r.Problem = err.Error()
	} else if s.comparer == nil || p != s.policy {
		s.comparer, r.Warnings = newComparer(p, maxShortcuts), p.warnings()
	}
	return r
}

func (s *shadowEvaluator) run(ctx context.Context, job shadowJob) (r shadowResult) {
	if job.Path != "" {
		r = s.load(ctx, job)
	} else if s.comparer != nil {
		r.Differences = s.differences(ctx, job)
	}
	if s.comparer != nil {
		r.Revision = s.revision
	}
	return r
}

func (s *shadowEvaluator) differences(ctx context.Context, job shadowJob) (found []authorizer.Difference) {
	ctx, cancel := context.WithTimeout(ctx, shadowTimeout)
	defer cancel()
	e := decisionlog.Entry{Timestamp: job.At, Revision: job.Revision, Result: job.Filter}
	e.Input.Subject, e.Input.Action = job.Request.Subject, job.Request.Action
	if job.Decisions == nil {
		return append(found, s.compare(ctx, &e))
	}
	lacking := job.Request.Filtering && slices.ContainsFunc(s.objectFields(ctx, job.Request), func(field string) bool {
		return !slices.ContainsFunc(job.Fields, func(outer string) bool { return within(field, outer) })
	})
	for i, o := range job.Request.Objects {
		e.Input.Kind, e.Input.Object = o.Kind, o.Fields
		e.Result = decisionlog.Result{Allowed: &job.Decisions[i].Allowed, Reason: job.Decisions[i].Reason}
		if lacking {
			found = append(found, difference(&e, authorizer.Uncertain, "the new policies may read fields that this list leaves out"))
		} else if ctx.Err() == nil {
			found = append(found, s.compare(ctx, &e))
		}
	}
	return found
}

func (s *shadowEvaluator) objectFields(ctx context.Context, r authorizer.Request) (fields []string) {
	info, _ := action(r.Action) // valid, since the request was already decided
	if rest := s.residualFor(ctx, r.Subject, info); rest != nil {
		return rest.fields
	}
	for _, path := range s.needs[r.Action]().input {
		if overlaps([]string{path}, "object") {
			fields = append(fields, path[min(len(path), len("object.")):])
		}
	}
	return fields
}
