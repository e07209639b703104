package opa

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	lru "github.com/hashicorp/golang-lru/v2"

	"github.com/mezzo-cluster/mezzo/plugins/authorizer-opa/decisionlog"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

var _ authorizer.Shadower = (*Authorizer)(nil)

const (
	// maxShadowed and maxShadowedBytes limit the requests that wait for the shadow policies. Further requests are skipped.
	maxShadowed      = 4096
	maxShadowedBytes = 32 << 20
	// maxDifferences is how many kinds of differences are remembered.
	maxDifferences = 100
)

// shadow runs in the background, and compares the shadow policies' decisions with the active policies'. A nil shadow does nothing.
type shadow struct {
	path, entry string
	log         *slog.Logger
	process     *shadowProcess // used only by the work method; nil from when the process ends until the next load
	teams       teams          // the teams that the process has; used only by the work method
	changed     chan struct{}
	queue       chan shadowed
	queuedBytes atomic.Int64
	skipped     atomic.Int64
	stop        context.CancelFunc
	running     sync.WaitGroup

	mu     sync.Mutex
	report authorizer.ShadowReport // report.Skipped and report.Differences are unused; see skipped and differences
	real   string                  // the revision of the active policies that the report is based on
	// differences is keyed by a Difference whose Object is cleared.
	differences *lru.Cache[authorizer.Difference, authorizer.ShadowDifference]
}

// shadowed is a request and the active policies' answer: a decision for each object, or else a filter.
type shadowed struct {
	by        *policy
	request   authorizer.Request
	decisions []authorizer.Decision
	filter    authorizer.Predicate
	at        time.Time
	size      int64
}

// startShadow starts the shadow policies, without waiting for them to compile. It returns nil if none are configured.
func startShadow(c Config, h sdk.Host) *shadow {
	if c.ShadowPolicies == "" {
		return nil
	}
	path, err := filepath.Abs(c.ShadowPolicies)
	if err == nil {
		_, err = os.Stat(path)
	}
	if err != nil {
		h.Warn(err, "shadow_policies")
	}
	ctx, stop := context.WithCancel(context.Background())
	s := &shadow{path: path, entry: c.Package, log: h.Logger, queue: make(chan shadowed, maxShadowed), changed: make(chan struct{}, 1), stop: stop}
	s.differences, _ = lru.New[authorizer.Difference, authorizer.ShadowDifference](maxDifferences) // the size is valid
	s.running.Go(func() {
		w, err := newWatcher(s.path)
		if err != nil {
			s.setProblem(err.Error())
			return
		}
		defer w.close()
		s.running.Go(func() { s.work(ctx) })
		w.run(ctx, func(context.Context) {
			select {
			case s.changed <- struct{}{}:
			default:
			}
		})
	})
	return s
}

func (s *shadow) close() {
	if s != nil {
		s.stop()
		s.running.Wait()
	}
}

// load tells the shadow process to read the policy files, and starts the process if necessary. The file watcher also
// triggers load periodically, so a dead process is soon replaced.
func (s *shadow) load(ctx context.Context) {
	if s.process == nil {
		var err error
		if s.process, err = startShadowProcess(ctx); err != nil {
			s.setProblem(err.Error())
			return
		}
	}
	r, ok := s.do(ctx, shadowJob{Path: s.path, Package: s.entry, Teams: s.teams})
	if !ok {
		return
	}
	s.setProblem(r.Problem)
	s.mu.Lock()
	defer s.mu.Unlock()
	if r.Revision != "" && r.Revision != s.report.Revision {
		s.report.Revision = r.Revision
		s.beginAgain()
		s.log.Info("shadow policies loaded", "revision", r.Revision, "warnings", r.Warnings)
	}
}

// do runs a job in the shadow process, and reports whether it succeeded.
func (s *shadow) do(ctx context.Context, job shadowJob) (shadowResult, bool) {
	text, err := json.Marshal(job)
	if err != nil || s.process == nil {
		return shadowResult{}, false
	}
	r, err := s.process.do(text)
	if err != nil {
		if s.process = nil; ctx.Err() == nil {
			s.setProblem(err.Error())
		}
	}
	return r, err == nil
}

// setProblem records why the newest shadow policies aren't in use. An empty string clears the problem. The plugin stays healthy.
func (s *shadow) setProblem(problem string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if problem = strings.ToValidUTF8(fmt.Sprintf("%.2000s", problem), "?"); problem != "" && problem != s.report.Problem {
		s.log.Warn("shadow policies failed", "error", problem)
	}
	s.report.Problem = problem
}

// beginAgain resets the counts and the recorded differences. The caller holds mu.
func (s *shadow) beginAgain() {
	s.report.Since, s.report.Compared = time.Now(), 0
	s.skipped.Store(0)
	s.differences.Purge()
}

// follow queues a request for comparison with the shadow policies. It never blocks: if the queue is full, it skips the request.
func (s *shadow) follow(x shadowed) {
	if s == nil {
		return
	}
	x.at, x.size = time.Now(), sizeOf(x.request.Subject.Groups)+sizeOf(x.request.Subject.Claims)
	for i, o := range x.request.Objects {
		x.size += sizeOf(o.Fields) + sizeOf(x.decisions[i].Reason)
	}
	if s.queuedBytes.Add(x.size) <= maxShadowedBytes {
		select {
		case s.queue <- x:
			return
		default:
		}
	}
	s.queuedBytes.Add(-x.size)
	s.skipped.Add(int64(max(1, len(x.decisions))))
}

func sizeOf(value any) int64 {
	size := int64(64)
	switch v := value.(type) {
	case string:
		size += int64(len(v))
	case []string:
		for _, x := range v {
			size += sizeOf(x)
		}
	case []any:
		for _, x := range v {
			size += sizeOf(x)
		}
	case map[string]string:
		for name, x := range v {
			size += sizeOf(name) + sizeOf(x)
		}
	case map[string]any:
		for name, x := range v {
			size += sizeOf(name) + sizeOf(x)
		}
	}
	return size
}

func (s *shadow) work(ctx context.Context) {
	s.load(ctx)
	for warned := (time.Time{}); ctx.Err() == nil; {
		select {
		case <-ctx.Done():
		case <-s.changed:
			s.load(ctx)
		case x := <-s.queue:
			s.compare(ctx, x)
			s.queuedBytes.Add(-x.size)
		}
		if n := s.skipped.Load(); n > 0 && time.Since(warned) > time.Hour {
			warned = time.Now()
			s.log.Warn("shadow policies skipped decisions", "skipped", n)
		}
	}
	if s.process != nil {
		s.process.end()
	}
}

func (s *shadow) compare(ctx context.Context, x shadowed) {
	if !bytes.Equal(s.teams, x.by.teams) { // the shadow policies must see the same teams as the active policies
		s.teams = x.by.teams
		s.load(ctx)
	}
	job := shadowJob{Request: x.request, Decisions: x.decisions, Revision: x.by.revision, At: x.at}
	if x.decisions == nil {
		job.Filter = decisionlog.ResultOf(x.filter)
	} else if x.request.Filtering { // the objects have only the fields that the active policies read
		info, _ := action(x.request.Action) // valid, since the request was already decided
		if rest := x.by.residualFor(ctx, x.request.Subject, info); rest != nil {
			job.Fields = rest.fields
		}
	}
	r, _ := s.do(ctx, job)
	for _, d := range r.Differences {
		s.record(x, d)
	}
	s.skipped.Add(int64(max(1, len(x.decisions)) - len(r.Differences)))
}

// record counts a comparison and logs any difference. List requests are large and frequent, so it logs their differences only once.
func (s *shadow) record(x shadowed, d authorizer.Difference) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.real != "" && s.real != x.by.revision {
		s.beginAgain()
	}
	s.real = x.by.revision
	if s.report.Compared++; d.Change == "" {
		return
	}
	key := d
	key.Object = ""
	before, known := s.differences.Get(key)
	s.differences.Add(key, authorizer.ShadowDifference{Latest: d, At: time.Now(), Count: before.Count + 1})
	if !known || !x.request.Filtering {
		s.log.Info("shadow policies differ", "change", d.Change, "principal", d.Principal, "action", d.Action, "object", d.Object,
			"reason", d.Reason, "revision", s.real, "shadow_revision", s.report.Revision)
	}
}

// Shadow implements authorizer.Shadower.
func (a *Authorizer) Shadow(context.Context, authorizer.ShadowRequest) (authorizer.ShadowReport, error) {
	s := a.shadow
	if s == nil {
		return authorizer.ShadowReport{}, nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	report := s.report
	report.Skipped, report.Differences = s.skipped.Load(), s.differences.Values()
	slices.Reverse(report.Differences)
	return report, nil
}
