// Package scheduler runs a team's jobs as a framework. It feeds package core with requests and the master's events, stores what
// that decides, and then carries it out.
//
// Each team is a framework with its own principal, so the master's policies decide what its tasks may do.
package scheduler

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/jobfile"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/store"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/upload"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
	"github.com/mezzo-cluster/mezzo/internal/turn"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

const (
	// MaxSubmission is how many jobs, and how many instances, one request can name.
	MaxSubmission = 1000
	// maxSecretName limits the name of a secret, in bytes. Each byte can take six in JSON, and lists and snapshots have all names at once.
	maxSecretName = 256
)

// Team has the jobs of some people. Set its fields before the first call. It's then safe for concurrent use.
type Team struct {
	// ID tells a shared team from an earlier one of the same name. It's empty for a team block.
	ID string
	// User runs the tasks that name no user, whatever their images say. It and Role can be empty; see FrameworkRole and DefaultUser.
	Name, Role, User string
	// LocalUser, if set, runs the tasks that get no user from their job, User or their image.
	LocalUser string
	// Domain follows job.DNSName and job.InstanceDNSName in the full names of the team's jobs, as ml.mezzo does.
	Domain string
	Names  Names
	// DefaultNetwork is job.Site.Default.
	DefaultNetwork string
	// Shared returns a shared team's current settings. It's nil for a team block; see Settings.
	Shared func() team.Team
	// Masters signs in as Principal.
	Principal string
	Masters   *leader.Client
	Store     *store.Store
	Log       *slog.Logger
	// PrincipalOf returns the principal of a team, and whether the team exists. It may be nil if there are no others.
	PrincipalOf func(team string) (principal string, found bool)
	// WebUI is the URL of the team's pages, for the master's links. It may be empty.
	WebUI string
	// Doors is the same for all teams. It can be nil if no job has routes, and none is a front door.
	Doors *Doors
	// Uploads is the same for all teams. It can be nil if no job has an upload, or an image at job.ImageHost.
	Uploads *upload.Group
	// Monitoring is the same for all teams. It's nil without the cluster's key.
	Monitoring *Monitoring
	// Repositories is the same for all teams, whose backups take turns there. It can be nil if there are no other teams.
	Repositories *turn.Lines
	// CA has the certificates with which heads verify the API, in PEM. It's empty without TLS.
	CA []byte
	// Quota is that of core.Core.
	Quota int64

	// session is nil unless this scheduler leads.
	session atomic.Pointer[session]
	problem atomic.Pointer[string]
	added   atomic.Int64
	// hasCluster is job.Site.HasCluster.
	hasCluster atomic.Bool
	// nextRoles has more roles for the next subscription; see session.rejected.
	nextRoles atomic.Pointer[[]string]

	// planning is held during a plan. Each needs a copy of all the team's instances.
	planning sync.Mutex

	// operations has those on volumes that are being carried out, by ID.
	operations sync.Map

	events eventLog
	// noNames logs that an agent can't ask for names.
	noNames sync.Once

	listeners listeners
}

// Settings returns what teams.hcl says about a team. For a team block, it returns the zero value.
func (t *Team) Settings() team.Team {
	if t.Shared == nil {
		return team.Team{}
	}
	return t.Shared()
}

// State returns what is stored. On the leader, it has the result of every request that has returned.
func (t *Team) State() *job.State {
	s, _ := t.Store.State(t.Name)
	return s
}

// Added returns about how many bytes of memory this scheduler has put into the team's state so far. It never shrinks.
func (t *Team) Added() int64 { return t.added.Load() }

// Problem returns why the leader can't launch or kill the team's tasks, if it can't.
func (t *Team) Problem() string {
	if p := t.problem.Load(); p != nil {
		return *p
	}
	return ""
}

// ask calls the core, and waits until the result is stored. If ctx ends first, it skips the call, but still waits for its turn.
// The API limits a team's requests, so a client that hangs up must not leave work behind.
func ask[T any](ctx context.Context, t *Team, call func(*core.Core) (T, error)) (none T, _ error) {
	s := t.session.Load()
	if s == nil {
		if p := t.Problem(); p != "" {
			return none, fmt.Errorf("%w: %s", job.ErrUnavailable, p)
		}
		return none, store.ErrNotLeader
	}
	return askSession(ctx, s, call)
}

func askSession[T any](ctx context.Context, s *session, call func(*core.Core) (T, error)) (none T, _ error) {
	var result T
	var err error
	stored := make(chan struct{})
	s.post(func() {
		if err = cmp.Or(context.Cause(ctx), checkBasis(ctx, s.core)); err == nil {
			result, err = call(s.core)
		}
		s.askers = append(s.askers, stored)
	})
	select {
	case <-stored:
		return result, err
	case <-s.done:
		return none, store.ErrNotLeader
	}
}

// Normalize checks a submission, and fills in the defaults of its jobs.
func Normalize(ctx context.Context, s *job.Submission) error {
	if max(len(s.Jobs), len(s.Stop), len(s.Kill), len(s.Wipe), len(s.Scale), len(s.Secrets), countWorkers(s.Jobs)) > MaxSubmission {
		return fmt.Errorf("%w: a request can name at most %d jobs, instances and secrets", job.ErrInvalid, MaxSubmission)
	}
	if s.Release != nil && len(s.OwnSecrets) > 0 { // a release that waits would store them, beyond every limit
		return fmt.Errorf("%w: a release can't have own_secrets", job.ErrInvalid)
	}
	s.Jobs, s.Secrets = slices.Clone(s.Jobs), maps.Clone(s.Secrets)
	for name, value := range s.Secrets {
		if len(name) > maxSecretName && len(value) > 0 { // longer ones from earlier releases can still be deleted
			return fmt.Errorf("%w: the name of secret %.40q has more than %d bytes", job.ErrInvalid, name, maxSecretName)
		}
		if err := job.CheckLogin(name, value); err != nil {
			return err
		}
		s.Secrets[name] = bytes.Clone(value) // the JSON decoder also allocates room for line breaks in base64, which no limit counts
	}
	for n := range s.Jobs {
		if err := cmp.Or(s.Jobs[n].Normalize(), context.Cause(ctx)); err != nil {
			return err
		}
		if s.Jobs[n].RunsRestic() {
			return fmt.Errorf("%w %q: only the scheduler starts the jobs for backups; see `mezzo job volume --help`", job.ErrInvalid, s.Jobs[n].Name)
		}
		if err := jobfile.CheckTemplates(&s.Jobs[n], nil); err != nil {
			return err
		}
	}
	return nil
}

// Submit starts, updates and stops jobs.
func (t *Team) Submit(ctx context.Context, s job.Submission) (job.Receipt, error) {
	if err := Normalize(ctx, &s); err != nil {
		return job.Receipt{}, err
	}
	if err := cmp.Or(t.NameVolumes(ctx, &s), t.ChooseNetworks(&s)); err != nil {
		return job.Receipt{}, err
	}
	PinImages(t.State(), s.Jobs)
	return t.SubmitNormalized(ctx, s)
}

// SubmitNormalized is like Submit, after Normalize, NameVolumes, ChooseNetworks and PinImages.
func (t *Team) SubmitNormalized(ctx context.Context, s job.Submission) (job.Receipt, error) {
	if err := t.checkExposures(s.Jobs); err != nil {
		return job.Receipt{}, err
	}
	if err := t.CheckRoles(ctx, s.Jobs); err != nil {
		return job.Receipt{}, err
	}
	if err := t.checkUploads(ctx, s.Jobs); err != nil {
		return job.Receipt{}, err
	}
	if err := t.checkImages(ctx, s.Jobs); err != nil {
		return job.Receipt{}, err
	}
	routes := &claim{t}
	defer routes.release()
	r, err := ask(ctx, t, granting(ctx, func(c *core.Core) (job.Receipt, error) {
		if err := routes.take(s); err != nil {
			return job.Receipt{}, err
		}
		return c.Submit(s)
	}))
	if err == nil {
		r.Note = cmp.Or(r.Note, t.firstOutsideHint(s.Jobs))
	}
	return r, err
}

// Plan says what Submit would do.
func (t *Team) Plan(ctx context.Context, s job.Submission) ([]job.Plan, error) {
	if err := Normalize(ctx, &s); err != nil {
		return nil, err
	}
	if err := t.checkExposures(s.Jobs); err != nil {
		return nil, err
	}
	if err := cmp.Or(t.NameVolumes(ctx, &s), t.ChooseNetworks(&s)); err != nil {
		return nil, err
	}
	if err := t.CheckRoles(ctx, s.Jobs); err != nil {
		return nil, err
	}
	PinImages(t.State(), s.Jobs)
	if err := cmp.Or(checkImageNames(t.Name, s.Jobs), t.checkRoutes(s)); err != nil {
		return nil, err
	}
	agents, err := t.listAgents(ctx, t.pools(s.Jobs)...)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", job.ErrUnavailable, err)
	}
	plan, err := ask(ctx, t, func(c *core.Core) (core.Planner, error) {
		c.Fleet.SetRights(t.portRights())
		c.SetAgents(agents)
		return c.Planner(), nil
	})
	if err != nil {
		return nil, err
	}
	admit.From(ctx).Pause() // the team's changes must not wait behind its plans
	t.planning.Lock()
	defer t.planning.Unlock()
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	plans, err := plan(t.State(), s, func() error { return context.Cause(ctx) })
	notes := t.networkNotes(s.Jobs)
	for n := range plans {
		plans[n].Notes = append(plans[n].Notes, notes[plans[n].Job]...)
	}
	return plans, err
}

// Rollback deploys an earlier version of a job. expect is as in a Submission.
func (t *Team) Rollback(ctx context.Context, name string, r job.Rollback, expect map[string]int) (job.Receipt, error) {
	if err := t.checkRollbackImages(ctx, name, r); err != nil {
		return job.Receipt{}, err
	}
	routes := &claim{t}
	defer routes.release()
	return t.change(ctx, expect, granting(ctx, func(c *core.Core) (job.Receipt, error) {
		if err := routes.takeForRollback(c.Job(name), r); err != nil {
			return job.Receipt{}, err
		}
		return c.Rollback(name, r)
	}))
}

// Promote continues a canary or blue-green update.
func (t *Team) Promote(ctx context.Context, name string, expect map[string]int) (job.Receipt, error) {
	return t.change(ctx, expect, func(c *core.Core) (job.Receipt, error) { return c.Promote(name) })
}

// change calls the core if the jobs have the expected versions.
func (t *Team) change(ctx context.Context, expect map[string]int, call func(*core.Core) (job.Receipt, error)) (job.Receipt, error) {
	return ask(ctx, t, func(c *core.Core) (job.Receipt, error) {
		if err := c.Expect(expect); err != nil {
			return job.Receipt{}, err
		}
		return call(c)
	})
}

// Abandon gives up a job's local volumes and unreachable instances on a host.
func (t *Team) Abandon(ctx context.Context, name, host string) (job.Receipt, error) {
	return ask(ctx, t, func(c *core.Core) (job.Receipt, error) { return c.Abandon(name, host) })
}

// ResetDelay ends a job's pause after failures.
func (t *Team) ResetDelay(ctx context.Context, name string) error {
	_, err := ask(ctx, t, func(c *core.Core) (struct{}, error) { return struct{}{}, c.ResetDelay(name) })
	return err
}

// Forecast estimates the worst-case start time of each of the team's queued jobs. It works only on the leader.
func (t *Team) Forecast(ctx context.Context) (map[string]time.Time, error) {
	return ask(ctx, t, func(c *core.Core) (map[string]time.Time, error) { return c.Queue.Forecast(), nil })
}

// Missing returns how many instances each of the team's waiting jobs has yet to launch, by job name. It works only on the leader.
func (t *Team) Missing(ctx context.Context) (map[string]int, error) {
	return ask(ctx, t, func(c *core.Core) (map[string]int, error) { return c.Queue.Missing(), nil })
}

// Events returns changes once they are stored. The channel is closed if ctx ends, the reader is too slow, or this scheduler
// doesn't lead. Unread events are then dropped. All readers share the events.
func (t *Team) Events(ctx context.Context) <-chan *job.Event {
	return t.listeners.add(ctx, func() bool { return t.session.Load() != nil })
}

func (t *Team) publish(ev job.Event) {
	t.events.log(t.Log, ev)
	t.listeners.send(&ev)
}

// Dispatch starts a batch job from a parameterized job.
func (t *Team) Dispatch(ctx context.Context, name string, d job.Dispatch, author string) (job.Dispatched, error) {
	d.ID = cmp.Or(d.ID, job.NewDispatchID())
	return ask(ctx, t, func(c *core.Core) (job.Dispatched, error) { return c.Dispatch(name, d, author) })
}

// MarkIdle marks the given dispatches (runs of a parameterized job) as idle, and the job's other dispatches as busy.
func (t *Team) MarkIdle(ctx context.Context, name string, ids []string) error {
	_, err := ask(ctx, t, func(c *core.Core) (struct{}, error) { return struct{}{}, c.MarkIdle(name, ids) })
	return err
}

// RenewLease extends a job's lease to some time from now. It has no effect unless the job has Spec.Leased set.
func (t *Team) RenewLease(ctx context.Context, name string, length time.Duration) error {
	_, err := ask(ctx, t, func(c *core.Core) (struct{}, error) { return struct{}{}, c.Runs.RenewLease(name, length) })
	return err
}
