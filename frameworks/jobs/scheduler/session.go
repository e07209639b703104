package scheduler

import (
	"context"
	"crypto/rand"
	"errors"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/placement"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/step"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/metrics"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/store"
	"github.com/mezzo-cluster/mezzo/internal/turn"
	"github.com/mezzo-cluster/mezzo/sdk/framework"
	"github.com/mezzo-cluster/mezzo/sdk/lending"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	calls "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

const (
	// inboxSize is also the most events that one step takes.
	inboxSize = 1000
	// maxIntake is how long a step keeps taking events. Even a refused request can be slow, and offers and status updates wait for
	// the end of the step.
	maxIntake = 100 * time.Millisecond
	// refusal is how long the master doesn't repeat a declined offer.
	refusal = 5 * time.Second
	// restFactor is how many times longer than a step took the next one waits, up to maxRest, while events keep coming.
	restFactor = 8
	maxRest    = 50 * time.Millisecond
)

// session is a core and its framework. If a commit fails, the core is ahead of the store, so the session ends.
type session struct {
	team      *Team
	commit    store.Commit
	framework *framework.Framework
	prober    *prober
	inbox     chan func()
	done      <-chan struct{}
	end       context.CancelCauseFunc
	panicked  sync.Once // hundreds of probes can have the same panic
	// background has the visits and the operations on volumes. Backups take turns at repositories, by the names of their secrets.
	background   sync.WaitGroup
	repositories turn.Lines
	// goneFilter belongs to postUpdate.
	goneFilter goneFilter
	tally      metrics.Tally
	masters    masterList

	// The rest belongs to the loop.
	core       *core.Core
	offers     map[string]resource.Resources
	suppressed bool
	// roles are those of the framework besides the team's own.
	roles []string
	// mustRevive is set while a REVIVE is due, but too many calls are waiting.
	mustRevive bool
	backlog    backlog
	labels     frameworkLabels
	request    request
	// unwanted has the offers that haven't been declined yet, because too many calls are waiting.
	unwanted map[string]bool
	// updates and askers wait for the next commit.
	updates []*mesos.TaskStatus
	askers  []chan struct{}
}

func newSession(t *Team, commit store.Commit) *session {
	state, info := t.State(), t.FrameworkInfo()
	if more := t.nextRoles.Swap(nil); more != nil {
		info.Roles = append(info.Roles, *more...)
	}
	f := framework.New(t.Masters, framework.Config{Info: info, Suppressed: info.Roles, ExplicitAcknowledgements: true, Log: t.Log})
	for _, i := range state.Export().Instances {
		if i.GPU.Holder != "" {
			f.Track(i.GPU.Holder, i.Agent)
		}
		for _, id := range i.TaskIDs() {
			if f.Track(id, i.Agent); i.Phase == job.Killing {
				f.Kill(id, i.Agent)
			}
		}
	}
	c := core.New(state, strings.ToLower(rand.Text()[:8]))
	c.Quota, c.ReserveIn = t.Quota, t.reserveIn()
	t.readLimits(c)() // offers can arrive before the first list of agents
	return &session{
		team: t, commit: commit, framework: f, inbox: make(chan func(), inboxSize), suppressed: true, roles: slices.Clone(info.Roles[1:]),
		core: c, offers: map[string]resource.Resources{}, unwanted: map[string]bool{},
	}
}

// run returns why the session has ended.
func (s *session) run(ctx context.Context) error {
	// A deposed leader must not take the framework from its successor.
	if err := s.commit(s.team.Name, job.Change{}); err != nil {
		return err
	}
	ctx, s.end = context.WithCancelCause(ctx)
	defer s.end(nil)
	group, ctx := errgroup.WithContext(ctx)
	s.done, s.prober = ctx.Done(), newProber(s)
	s.team.session.Store(s)
	defer s.team.listeners.drop(func(chan *job.Event) bool { return true })
	defer s.team.session.Store(nil)
	subscribe := func(ctx context.Context) error {
		if err := s.choose(ctx); err != nil {
			return err
		}
		return s.framework.Run(ctx, s.handlers())
	}
	parts := []func(context.Context) error{
		subscribe, s.watchAgents, s.watchRoles, s.watchUsage, s.watchRequest, s.prober.run, s.render, s.syncFiles, s.watchDoors, s.meter, s.loop,
		s.watchMasters, s.watchHeads, s.watchWorkspaces, s.surveyImages,
	}
	for _, part := range parts {
		group.Go(func() (err error) {
			defer s.catchPanic(&err)
			return part(ctx)
		})
	}
	_ = group.Wait()
	s.background.Wait()
	return context.Cause(ctx) // the first error, or a probe's panic
}

// catchPanic ends the session after a panic, so that one team can't trigger a bug that ends the scheduler for all. It must be deferred.
func (s *session) catchPanic(err *error) {
	if problem := recover(); problem != nil {
		s.panicked.Do(func() {
			s.team.Log.Error("internal error; please report it", "panic", problem, "stack", string(debug.Stack()))
		})
		*err = errors.New("internal error (the scheduler's log has the details)")
		s.end(*err)
	}
}

// post has the loop call a function.
func (s *session) post(f func()) {
	select {
	case s.inbox <- f:
	case <-s.done:
	}
}

func (s *session) loop(ctx context.Context) error {
	s.core.Advance(time.Now().UTC())
	s.core.Recover(s.team.listedPrefixes())
	wake := time.NewTimer(0)
	for {
		first := func() {}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-wake.C:
		case first = <-s.inbox:
		}
		began := time.Now()
		s.core.Advance(began.UTC())
		first()
		s.takeWaiting()
		s.core.Queue.SetUnsent(s.backlog.update(s.framework.Unsent()))
		out, flooded := s.core.Step(), len(s.updates) > 4
		if err := s.carryOut(ctx, out); err != nil {
			return err
		}
		if recheck := began.Add(backlogRecheck); s.backlog.full() && (out.Wake.IsZero() || out.Wake.After(recheck)) {
			out.Wake = recheck
		}
		if wake.Stop(); !out.Wake.IsZero() {
			wake.Reset(time.Until(out.Wake))
		}
		if flooded { // fewer, larger steps need less CPU
			time.Sleep(min(restFactor*time.Since(began), maxRest))
		}
	}
}

// takeWaiting runs the functions in the inbox until the step is full, or has taken too long.
func (s *session) takeWaiting() {
	for n, began := len(s.inbox), time.Now(); n > 0 && !s.core.Full() && time.Since(began) < maxIntake; n-- {
		(<-s.inbox)()
	}
}

func (s *session) carryOut(ctx context.Context, out core.Output) error {
	f := s.framework
	revive, suppress := s.offerCalls(out)
	answering := len(out.Answers)+len(s.unwanted) > 0
	if revive && !answering {
		f.Revive() // offers can come while the disk works
	}
	if !out.Change.IsEmpty() {
		s.team.added.Add(int64(out.Added))
		if err := s.commit(s.team.Name, s.withTimes(out.Change)); err != nil {
			return err
		}
	}
	if suppress {
		f.Suppress()
	}
	s.sendRequest(out.Request) // first, or the allocator could take back room for instances that have just been launched
	s.answer(out.Answers)
	s.decline()
	if revive && answering {
		f.Revive() // it must undo their filters
	}
	for _, task := range out.Kill {
		kill(f, task)
	}
	for _, id := range out.Vacated {
		f.Send(&calls.Call{
			Type: calls.Call_ACCEPT_INVERSE_OFFERS.Enum(), AcceptInverseOffers: &calls.Call_AcceptInverseOffers{InverseOfferIds: []*mesos.OfferID{{Value: &id}}},
		})
	}
	s.sendLabels(out.Borrowing, out.Pulling)
	s.tendVolumes(ctx, out)
	for _, ev := range out.Events {
		if ev.Instance != nil {
			s.tally.Count(s.core.Job(ev.Job), ev.Instance)
		}
		s.team.publish(ev)
		s.prober.probeStartup(ctx, ev)
	}
	for _, status := range s.updates {
		f.Acknowledge(status)
	}
	for _, stored := range s.askers {
		close(stored)
	}
	s.updates, s.askers = nil, nil
	return nil
}

// offerCalls returns whether to send REVIVE or SUPPRESS now. Every request can cause one of them, so a full backlog puts them off
// until a later step.
func (s *session) offerCalls(out core.Output) (revive, suppress bool) {
	s.mustRevive = out.Wanting && (out.Revive || s.suppressed || s.mustRevive)
	if s.backlog.full() {
		return false, false
	}
	revive, suppress = s.mustRevive, !out.Wanting && !s.suppressed
	s.mustRevive, s.suppressed = false, !out.Wanting
	return revive, suppress
}

// describeTask returns the task of a launch, with all that the team adds to it.
func (t *Team) describeTask(l placement.Launch, used resource.Resources) *mesos.TaskInfo {
	l = withMember(l, t.Domain)
	task := t.withExposures(l, withVolumeIDs(l, t.withPullCredentials(l, describe(l, used, t.User, t.DefaultUser()))))
	task = t.withMetricsLogin(l, task)
	return t.withNames(l, t.withClaims(l, t.withUploads(l, t.withHeadToken(l, task))))
}

// decline gives the unwanted offers back, unless the backlog is full. The master keeps replacing offers that time out, so the
// calls would pile up without limit.
func (s *session) decline() {
	if s.backlog.full() {
		return
	}
	var all []*mesos.OfferID
	for id := range s.unwanted {
		all = append(all, &mesos.OfferID{Value: &id})
	}
	for ids := range slices.Chunk(all, 1000) {
		s.framework.Accept(ids, refusal)
	}
	clear(s.unwanted)
}

func (s *session) handlers() framework.Handlers {
	return framework.Handlers{
		Subscribed: func(e *calls.Event_Subscribed) {
			s.team.problem.Store(nil)
			s.team.Log.Info("subscribed", "framework", e.GetFrameworkId().GetValue())
			region := e.GetMasterInfo().GetDomain().GetFaultDomain().GetRegion().GetName()
			s.post(func() {
				s.request.current = false
				s.core.Subscribed(e.GetFrameworkId().GetValue(), region)
			})
		},
		Disconnected: func(err error) {
			s.team.report("not connected to a master: " + err.Error())
			s.post(func() {
				s.core.Disconnected()
				for id := range s.offers {
					s.forget(id)
				}
				clear(s.unwanted)
			})
		},
		Rejected: s.rejected,
		Update:   s.postUpdate,
		Event: func(e *calls.Event) {
			switch {
			case e.Message != nil: // jobs have no executors, but whoever has the team's secret can take over the framework, and launch one
			case e.Offers != nil:
				s.postOffers(e.Offers.GetOffers())
			default:
				s.post(func() { s.handle(e) })
			}
		},
	}
}

// postUpdate queues a task's status for the loop, if that needs it.
func (s *session) postUpdate(status *mesos.TaskStatus) {
	if status.GetState() == mesos.TaskState_TASK_STARTING && status.Uuid != nil {
		s.framework.Acknowledge(status) // another update follows, and waits for this
		return
	}
	if agent, isMark := strings.CutPrefix(status.GetTaskId().GetValue(), searchMark); isMark {
		if status.GetState() == mesos.TaskState_TASK_GONE { // any other answer means that the master doesn't have the agent's tasks
			s.post(func() { s.core.Searched(agent) })
		}
		return
	}
	if questions := s.goneFilter.holdBack(status, s.team.State); questions != nil {
		for _, q := range questions {
			s.framework.Send(q)
		}
		return
	}
	core.Trim(status) // the inbox limits only the number of events
	s.post(func() {
		s.core.Update(status)
		s.updates = append(s.updates, status)
	})
}

// postOffers queues only what the loop needs. If tasks have split the ports, the messages take five times as much memory.
func (s *session) postOffers(messages []*mesos.Offer) {
	offers, resources := make([]fleet.Offer, len(messages)), make([]resource.Resources, len(messages))
	for n, o := range messages {
		id, at := o.GetId().GetValue(), o.GetUrl().GetAddress().GetIp()
		a := describeAgent(&mesos.AgentInfo{Id: o.AgentId, Hostname: o.Hostname, Attributes: o.Attributes, Domain: o.Domain}, at)
		resources[n] = usable(o.GetResources())
		a.Free, a.HasPort53 = fleet.NewRoom(s.team.inPool(resources[n], fleet.Pool{})), hasPort53(o.GetResources())
		start, end := period(o.GetUnavailability())
		offers[n] = fleet.Offer{ID: id, Agent: a, Start: start, End: end, Borrowed: lending.IsBorrowed(o)}
	}
	s.post(func() {
		s.core.Fleet.SetRights(s.team.portRights()) // after the offers were made, so whoever has freed one of their ports is known
		pools := s.core.WantedPools()
		for n, o := range offers {
			s.offers[o.ID], o.Agent.Pools = resources[n], s.team.stock(resources[n], resources[n], pools)
			s.core.Queue.Offered(o)
		}
	})
}

// forget drops an offer that is no longer valid.
func (s *session) forget(offer string) {
	if answered := s.core.Queue.Rescinded(offer); !answered {
		delete(s.offers, offer)
	}
	delete(s.unwanted, offer)
}

func (s *session) handle(e *calls.Event) {
	for _, o := range e.GetInverseOffers().GetInverseOffers() {
		s.announce(o)
	}
	if r := e.GetRescind(); r != nil {
		s.forget(r.GetOfferId().GetValue())
	}
	if r := e.GetRescindInverseOffer(); r != nil {
		s.core.Retract(r.GetInverseOfferId().GetValue())
	}
}

// period returns the times of planned maintenance.
func period(u *mesos.Unavailability) (start, end time.Time) {
	if u != nil {
		start = time.Unix(0, u.GetStart().GetNanoseconds())
	}
	if d := u.GetDuration(); d != nil {
		end = start.Add(time.Duration(d.GetNanoseconds()))
	}
	return start, end
}

// kill kills a task. The holder of a shared GPU gets no grace period, because it ignores SIGTERM; see job.HolderOf.
func kill(f *framework.Framework, task step.Task) {
	if !job.IsHolder(task.ID) {
		f.Kill(task.ID, task.Agent)
		return
	}
	atOnce := &mesos.KillPolicy{GracePeriod: &mesos.DurationInfo{Nanoseconds: new(int64(0))}}
	f.Send(&calls.Call{Type: calls.Call_KILL.Enum(), Kill: &calls.Call_Kill{TaskId: &mesos.TaskID{Value: &task.ID}, KillPolicy: atOnce}})
}
