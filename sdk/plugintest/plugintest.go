package plugintest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/document"
)

// Options say which plugin to test, and how.
type Options struct {
	// Kind is the kind of plugin, such as "isolator".
	Kind string
	// Binary is the path of the plugin's program.
	Binary string
	// Config is a valid configuration, as JSON. Empty means {}.
	Config string
	// BadConfigs are configurations that match the schema but that the plugin must reject.
	BadConfigs []string
	// Labels are the labels of the tasks whose containers an isolator gets.
	Labels map[string]string
	// Driver is the driver whose volumes a volume plugin mounts in the checks. Empty means the plugin's own name.
	Driver string
	// Networks are the networks that these tasks ask for.
	Networks []string
	// Env are additional environment variables for the plugin, as NAME=VALUE. It doesn't inherit any.
	Env []string
	// Documents are the shared documents that a plugin starts with, if it reads any. The owner of its own documents is [Owner].
	Documents []document.Document
	// Plain means that the plugin doesn't support TLS. Its operators have to set tls = "off".
	Plain bool
	// Timeout is how long one call, the start or the end of the plugin may take. 0 means 10 s.
	Timeout time.Duration
	// FailFast stops after the first check that fails.
	FailFast bool
}

// Result is the result of one check.
type Result struct {
	Check string `json:"check"`
	// Problems says what is wrong. It's empty if the check passed.
	Problems []string `json:"problems,omitempty"`
	// Contract is what the contract requires, and ReadOn the page of Mezzo's repository that explains it. Printed is the end of
	// the plugin's output. They're empty if the check passed.
	Contract string `json:"contract,omitempty"`
	ReadOn   string `json:"read_on,omitempty"`
	Printed  string `json:"printed,omitempty"`
	// Skipped says why the check doesn't apply. It's empty if it does.
	Skipped string        `json:"skipped,omitempty"`
	Took    time.Duration `json:"took"`
}

// Report describes a failed check for people, in lines. It returns nil if the check passed.
func (r Result) Report() []string {
	if r.Passed() {
		return nil
	}
	lines := append(slices.Clone(r.Problems), "The contract: "+r.Contract, "Read on: "+r.ReadOn)
	if r.Printed != "" {
		lines = append(lines, "The plugin printed: "+strings.ReplaceAll(r.Printed, "\n", "\n    "))
	}
	return lines
}

// Passed reports whether the check found no problems.
func (r Result) Passed() bool { return len(r.Problems) == 0 }

// Reporter is told about checks while they run, one after the other.
type Reporter interface {
	// Begin is called before a check.
	Begin(check string)
	// End is called after it.
	End(r Result)
}

// TB has the methods of *testing.T that Test needs.
type TB interface {
	Helper()
	Logf(format string, args ...any)
	Errorf(format string, args ...any)
}

// Test runs all checks, and reports a test error for each one that fails.
func Test(t TB, o Options) {
	t.Helper()
	results, err := Verify(context.Background(), o, nil)
	if err != nil {
		t.Errorf("%v", err)
	}
	for _, r := range results {
		switch {
		case r.Skipped != "":
			t.Logf("%s: skipped: %s", r.Check, r.Skipped)
		case r.Passed():
			t.Logf("%s: passed in %v", r.Check, r.Took.Round(time.Millisecond))
		}
		if lines := r.Report(); len(lines) > 0 {
			t.Errorf("%s:\n    %s", r.Check, strings.Join(lines, "\n    "))
		}
	}
}

// Verify runs all checks and returns their results in order. reporter may be nil. The error is non-nil if the options are
// invalid or ctx ends. Problems of the plugin are in the results.
func Verify(ctx context.Context, o Options, reporter Reporter) ([]Result, error) {
	checks, err := checksOf(o.Kind)
	if err != nil {
		return nil, err
	}
	if o.Binary == "" {
		return nil, errors.New("Options.Binary is empty")
	}
	if o.Timeout == 0 {
		o.Timeout = 10 * time.Second
	}
	if o.Config == "" {
		o.Config = "{}"
	}
	var results []Result
	for _, c := range checks {
		if ctx.Err() != nil {
			return results, ctx.Err()
		}
		if reporter != nil {
			reporter.Begin(c.name)
		}
		r := runCheck(ctx, o, c)
		if reporter != nil {
			reporter.End(r)
		}
		results = append(results, r)
		if (c.vital || o.FailFast) && !r.Passed() {
			break // after a vital check fails, the others would only report the same problem
		}
	}
	return results, nil
}

// check tests one part of the contract.
type check struct {
	name string
	run  func(*bench)
	// says is what the contract requires, and read the page that explains it.
	says, read string
	// vital means that the other checks can't work if this one fails.
	vital bool
}

func checksOf(kind string) ([]check, error) {
	own, ok := suiteOf(kind)
	if !ok {
		return nil, fmt.Errorf("unknown kind of plugin %q", kind)
	}
	return slices.Concat(startChecks(), own.checks, documentChecks(), endChecks(own)), nil
}

// bench runs one check. It collects problems, and cleans up afterwards.
type bench struct {
	Options
	ctx      context.Context
	mu       sync.Mutex
	problems []string
	more     int // further problems, which are only counted
	skipped  string
	cleanups []func()
	printed  *output // of the process that was started last
}

// stop is the panic that ends a check early. runCheck recovers it.
type stop struct{}

// maxCheck is how long a check may take.
const maxCheck = 2 * time.Minute

func runCheck(ctx context.Context, o Options, c check) (r Result) {
	ctx, cancel := context.WithTimeout(ctx, maxCheck)
	defer cancel()
	b := &bench{Options: o, ctx: ctx}
	began := time.Now()
	func() {
		defer b.cleanup()
		defer func() {
			if p := recover(); p != nil {
				if _, ok := p.(stop); !ok {
					panic(p)
				}
			}
		}()
		c.run(b)
	}()
	b.mu.Lock()
	defer b.mu.Unlock()
	r = Result{Check: c.name, Problems: b.problems, Skipped: b.skipped, Took: time.Since(began)}
	if b.more > 0 {
		r.Problems = append(r.Problems, fmt.Sprintf("and %d more problems", b.more))
	}
	if !r.Passed() {
		r.Contract, r.ReadOn, r.Printed = c.says, c.read, b.printed.text()
	}
	return r
}

func (b *bench) cleanup() {
	for i := len(b.cleanups) - 1; i >= 0; i-- {
		b.cleanups[i]()
	}
}

func (b *bench) onEnd(f func()) { b.cleanups = append(b.cleanups, f) }

// mostProblems is how many problems of a check are reported. They often have the same cause.
const mostProblems = 5

// errorf reports a problem.
func (b *bench) errorf(format string, args ...any) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.problems) == mostProblems {
		b.more++
		return
	}
	b.problems = append(b.problems, fmt.Sprintf(format, args...))
}

// fatalf reports a problem and ends the check. Call it only from the check's own goroutine.
func (b *bench) fatalf(format string, args ...any) {
	b.errorf(format, args...)
	panic(stop{})
}

// skip ends a check that doesn't apply.
func (b *bench) skip(why string) {
	b.skipped = why
	panic(stop{})
}

// call returns a context for one call.
func (b *bench) call() (context.Context, context.CancelFunc) {
	return context.WithTimeout(b.ctx, b.Timeout)
}

// eventually waits until a condition is true. If it takes too long, it reports a problem.
func (b *bench) eventually(what string, condition func() bool) bool {
	for deadline := time.Now().Add(b.Timeout); !condition(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(deadline) {
			b.errorf("timed out after %v waiting until %s", b.Timeout, what)
			return false
		}
	}
	return true
}
