package access

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"sync/atomic"
	"time"

	lru "github.com/hashicorp/golang-lru/v2"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
	"github.com/mezzo-cluster/mezzo/internal/server/remoteauth"
	"github.com/mezzo-cluster/mezzo/internal/server/rest"
	"github.com/mezzo-cluster/mezzo/internal/turn"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

const (
	// freshTime limits how long the authorization decision for a read is cached. It's short because the scheduler isn't
	// notified of policy changes.
	freshTime = time.Second
	// askTime is the timeout for an authorization request, including time in the queue. It's shorter than the CLI's timeout.
	askTime = 8 * time.Second
	// quickTime is the timeout for an authorization request whose answer is optional. If such a request fails, it isn't
	// retried until outageTime has passed.
	quickTime, outageTime = time.Second, 5 * time.Second
	// staleTime is how long after its expiry a cached answer can still grant rights during an outage.
	staleTime = 5 * time.Minute
	// questionsAtOnce limits a principal's concurrent authorization requests for one team. The limit is needed because
	// admission control doesn't cover streams.
	questionsAtOnce = 4
	maxAnswers      = 2000
)

// Authorize asks a master, as remoteauth.Checker does.
type Authorize func(ctx context.Context, credentials string, q remoteauth.Question) (remoteauth.Answer, error)

// Policies gets authorization decisions from the cluster's policies. It's safe for concurrent use.
type Policies struct {
	authorize Authorize
	turns     turn.Lines // keyed by team as well as principal, because without logins all teams have the same principal
	answers   *lru.Cache[answerKey, remembered]
	epoch     *atomic.Int64
	// absent is set if the most recent answer came from a master that has no policies for jobs.
	absent atomic.Bool
	// answered counts the masters' answers.
	answered atomic.Int64
}

type answerKey [sha256.Size]byte

// remembered is a cached authorization decision for a read. Once it expires, it's only a fallback for outages; see isEssential.
type remembered struct {
	remoteauth.Answer

	until time.Time
	epoch int64
}

// inOutage returns the answer to use while no master is available. If the cached answer is old or the teams have changed, the caller
// may have lost rights. Then the answer's denials still apply, but it can't grant more than the caller's rights in the team (Standing).
func (r remembered) inOutage(q remoteauth.Question, epoch int64) remembered {
	switch {
	case r.until.IsZero():
		r.Answer = noRules(q)
	case r.epoch != epoch || time.Since(r.until) > staleTime:
		r.GovernsJobs = false
	}
	return remembered{r.Answer, time.Now().Add(outageTime), epoch}
}

// NewPolicies returns Policies with an empty cache. Whenever the teams change, the caller must change epoch to expire the cache.
func NewPolicies(authorize Authorize, epoch *atomic.Int64) *Policies {
	answers, _ := lru.New[answerKey, remembered](maxAnswers) // can't fail: the size is positive
	return &Policies{authorize: authorize, answers: answers, epoch: epoch}
}

// ask returns the answer to a question, from the cache if possible. The error wraps job.ErrUnavailable if no master can decide now.
func (p *Policies) ask(ctx context.Context, c Caller, q remoteauth.Question) (remoteauth.Answer, error) {
	if c.HeadOf != nil { // the caller is a job that uses its task token, which the masters can't check; see Team.grants
		return noRules(q), nil
	}
	q.Subject = c.subject()
	key, cacheable := keyOf(c, q)
	if known, fresh := p.recall(key); fresh {
		return known.Answer, nil
	}
	ticket := admit.From(ctx)
	class, seated := ticket.Seated()
	// A read releases its admission control seat while it waits for the master. A write keeps its seat, because the
	// seats limit how many writes reach the team's event loop at once.
	if !seated || class != admit.Reads {
		return p.askInTurn(ctx, c, q, key, cacheable)
	}
	ticket.Pause()
	answer, err := p.askInTurn(ctx, c, q, key, cacheable)
	if shed := ticket.Resume(admit.Reads); shed != nil {
		return remoteauth.Answer{}, shed
	}
	return answer, err
}

func (p *Policies) askInTurn(ctx context.Context, c Caller, q remoteauth.Question, key answerKey, cacheable bool) (remoteauth.Answer, error) {
	absent, answered := p.absent.Load(), p.answered.Load()
	optional, patience := isEssential(q) || absent, askTime
	if optional {
		ctx, patience = context.WithoutCancel(ctx), quickTime // a client must not be able to fake an outage by hanging up
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	done, err := p.turns.Take(ctx, c.team+" "+c.Principal, questionsAtOnce)
	if err == nil {
		defer done()
	}
	next, fresh := p.recall(key) // another request may have asked meanwhile
	if fresh {
		return next.Answer, nil
	}
	epoch, answer := p.epoch.Load(), remoteauth.Answer{}
	if err == nil {
		answer, err = p.askMaster(ctx, c, q)
	}
	switch {
	case err == nil:
		next = remembered{answer, time.Now().Add(min(freshTime, time.Duration(answer.CacheSeconds*float64(time.Second)))), epoch}
	case !optional || isAboutCaller(err):
		return answer, undecided(err)
	case !absent && p.answered.Load() != answered: // not an outage: the master answered others, so this caller may have too many requests
		return answer, fmt.Errorf("%w: the master is too busy to ask the policies about this request; try again", job.ErrUnavailable)
	default:
		next = next.inOutage(q, epoch)
	}
	if cacheable {
		p.answers.Add(key, next)
	}
	return next.Answer, nil
}

func (p *Policies) askMaster(ctx context.Context, c Caller, q remoteauth.Question) (remoteauth.Answer, error) {
	authorize := p.authorize
	if c.via != nil {
		authorize = c.via
	}
	answer, err := authorize(ctx, c.Credentials, q)
	if err == nil {
		p.absent.Store(!hasPolicies(answer))
		p.answered.Add(1)
	}
	return answer, err
}

// recall returns the cached answer for a key, or the zero value, and whether the answer is still fresh.
func (p *Policies) recall(key answerKey) (_ remembered, fresh bool) {
	known, _ := p.answers.Get(key)
	return known, time.Now().Before(known.until) && known.epoch == p.epoch.Load()
}

// keyOf returns a question's cache key. A question is cacheable only if it's about a read and has at most one object.
func keyOf(c Caller, q remoteauth.Question) (_ answerKey, cacheable bool) {
	if !isRead(q.Action) || len(q.Objects) > 1 {
		return answerKey{}, false
	}
	text, _ := json.Marshal([]any{c.Credentials, q}) //nolint:errchkjson // only plain values
	return sha256.Sum256(text), true
}

func isRead(action authorizer.Action) bool {
	return action == authorizer.ViewJob || action == authorizer.ViewJobEndpoints || action == authorizer.ViewSecret || action == authorizer.ViewScheduler
}

// isEssential reports whether a read must keep working while no master is available, because the read keeps traffic
// flowing or helps to end the outage. Such a read uses the cached answer. If there is none, the caller's rights in the team decide.
func isEssential(q remoteauth.Question) bool {
	if q.Action == authorizer.ViewScheduler && len(q.Objects) == 1 {
		return q.Objects[0]["part"] == Metrics || q.Objects[0]["part"] == Members
	}
	return q.Action == authorizer.ViewJobEndpoints
}

// isAboutCaller reports whether the master has refused the caller's credentials, or the question itself.
func isAboutCaller(err error) bool {
	refused, ok := errors.AsType[rest.Error](err)
	return ok && refused.Status < http.StatusInternalServerError && refused.Status != http.StatusTooManyRequests
}

func undecided(err error) error {
	if errors.Is(err, context.DeadlineExceeded) && !errors.Is(err, job.ErrUnavailable) {
		return fmt.Errorf("%w: no master has asked the policies within %v; see `mezzo status`", job.ErrUnavailable, askTime)
	}
	return err
}

// noRules returns the answer that the master would give if the policies had no rules about jobs.
func noRules(q remoteauth.Question) remoteauth.Answer {
	answer := remoteauth.Answer{Filter: new(authorizer.Always()), CacheSeconds: freshTime.Seconds()}
	for range q.Objects {
		answer.Decisions = append(answer.Decisions, remoteauth.Decision{Allowed: true})
	}
	return answer
}

func hasPolicies(a remoteauth.Answer) bool { return a.GovernsJobs || a.Revision != "" }
