package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
)

// large benchmarks one principal that uses a whole cluster. Any lost task, refused call or closed stream is a failure.
type large struct {
	masters

	total, readRate, churn int

	scheduler *testScheduler
	// leave stops the goroutines that serve the scheduler's stream.
	leave  context.CancelFunc
	offers chan heldOffer

	running, reconciled, killed tally
}

const (
	// largeCalls is how many calls of each kind the framework makes at a time.
	largeCalls = 16
	longTask   = "long-"
	// stateSpeedup is how many times faster the framework reads /state than it reads its events.
	stateSpeedup = 10
)

// tally counts the distinct tasks for which an event was seen.
type tally struct {
	seen  []atomic.Bool
	count atomic.Int64
}

func (t *tally) add(task int) {
	if !t.seen[task].Swap(true) {
		t.count.Add(1)
	}
}

// await waits until all tasks are counted, or until the count hasn't changed for a minute.
func (t *tally) await(ctx context.Context) error {
	last, at := int64(-1), time.Now()
	err := until(ctx, func() bool {
		if n := t.count.Load(); n != last {
			last, at = n, time.Now()
		}
		return int(last) == len(t.seen) || time.Since(at) > time.Minute
	})
	if err == nil && int(last) < len(t.seen) {
		err = fmt.Errorf("updates have stopped after %d of %d tasks", last, len(t.seen))
	}
	return err
}

func newLarge(r *report, bin *string) *cobra.Command {
	b := &large{masters: masters{opa: true, defaults: true}}
	cmd := b.command(r, bin, "large", "Launch, reconcile, read and kill one principal's many tasks, with the default limits", b.run)
	countFlag(cmd, &b.agents, "agents", 5000, "number of simulated agents")
	countFlag(cmd, &b.total, "tasks", 200_000, "number of running tasks")
	countFlag(cmd, &b.readRate, "read-rate", 1000, "KB a second at which the reconciliation is read; /state is read ten times as fast")
	countFlag(cmd, &b.churn, "rate", 500, "short tasks a second while /state is read")
	return cmd
}

func (b *large) run(ctx context.Context) (figures []figure, _ error) {
	for _, t := range []*tally{&b.running, &b.reconciled, &b.killed} {
		t.seen = make([]atomic.Bool, b.total)
	}
	if err := b.startAgents(ctx, &b.crowd, 0, b.agents); err != nil {
		return nil, err
	}
	for _, phase := range []struct {
		name, target string
		run          func(context.Context) error
	}{
		{"launch", "", b.launch}, {"failover", "", b.failOver}, {"reconcile", "", b.reconcile}, {"state", "", b.readState},
		{"kill", "120 for 200,000", b.kill},
	} {
		began := time.Now()
		if err := phase.run(ctx); err != nil {
			return nil, fmt.Errorf("%s: %w", phase.name, err)
		}
		took := time.Since(began).Seconds()
		progress("%s took %.1f s; the master has %.0f MB", phase.name, took, b.residentMB())
		figures = append(figures, figure{phase.name + "_seconds", "s", took, phase.target})
	}
	return append(figures, figure{"tasks", "", b.total, ""}, figure{"master_rss_mb", "MB", b.residentMB(), ""}), nil
}

// subscribe subscribes the framework, and serves its events until leave is called.
func (b *large) subscribe(ctx context.Context, call *scheduler.Call_Subscribe) error {
	s, err := subscribeWith(ctx, b.all[0].master, b.authorization(team), call)
	if err != nil {
		return err
	}
	serving, leave := context.WithCancel(ctx)
	b.scheduler, b.leave = s, leave
	for range largeCalls {
		go func() {
			if err := s.serve(serving, b.offers, b.updated); serving.Err() == nil {
				b.fail(err)
			}
		}()
	}
	return nil
}

func (b *large) updated(ctx context.Context, s *testScheduler, status *mesos.TaskStatus, _ time.Time) error {
	n, err := strconv.Atoi(strings.TrimPrefix(status.GetTaskId().GetValue(), longTask))
	if err = cmp.Or(err, s.acknowledge(ctx, status)); err != nil {
		return err
	}
	switch state := status.GetState(); {
	case state == mesos.TaskState_TASK_STARTING:
	case state == mesos.TaskState_TASK_RUNNING && status.GetReason() == mesos.TaskStatus_REASON_RECONCILIATION:
		b.reconciled.add(n)
	case state == mesos.TaskState_TASK_RUNNING:
		b.running.add(n)
	case state == mesos.TaskState_TASK_KILLED && int(b.reconciled.count.Load()) == b.total:
		b.killed.add(n)
	default:
		return fmt.Errorf("task %d is %s: %s", n, state, status.GetMessage())
	}
	return nil
}

// launch gives each agent its share of the tasks.
func (b *large) launch(ctx context.Context) error {
	b.offers = make(chan heldOffer, mostOffers)
	if err := b.subscribe(ctx, &scheduler.Call_Subscribe{FrameworkInfo: teamFramework()}); err != nil {
		return err
	}
	each, used := (b.total+b.agents-1)/b.agents, map[string]bool{}
	for next := 0; next < b.total; {
		o, err := nextOffer(ctx, b.offers)
		if err != nil {
			return err
		}
		if used[o.GetAgentId().GetValue()] {
			continue
		}
		used[o.GetAgentId().GetValue()] = true
		var tasks []*mesos.TaskInfo
		for ; len(tasks) < each && next < b.total; next++ {
			tasks = append(tasks, sleeper(longTask+strconv.Itoa(next), o.Offer))
		}
		if err := o.by.launch(ctx, o.Offer, tasks); err != nil {
			return err
		}
	}
	return b.running.await(ctx)
}

// failOver kills the master, starts it again, and waits for the agents and the framework to be back.
func (b *large) failOver(ctx context.Context) error {
	b.leave()
	killed, process := b.crowd.Epoch(), b.all[0].masterProcess
	_ = process.Process.Kill()
	_ = process.Wait()
	keptAlive.CloseIdleConnections()
	if _, err := b.leader(ctx); err != nil {
		return err
	}
	// An agent registers before the master has added the agent's tasks, so also wait until the master counts all agents as active.
	err := cmp.Or(b.crowd.Registered(ctx, killed), until(ctx, func() bool {
		var metrics map[string]float64
		return b.client.GetJSON(ctx, nil, "/metrics/snapshot", &metrics) != nil || int(metrics["master/slaves_active"]) == b.agents
	}))
	if err != nil {
		return err
	}
	info := teamFramework()
	info.Id = b.scheduler.id
	return b.subscribe(ctx, &scheduler.Call_Subscribe{FrameworkInfo: info, SuppressedRoles: info.GetRoles()})
}

func (b *large) reconcile(ctx context.Context) error {
	b.scheduler.reader.rate.Store(1000 * int64(b.readRate))
	defer b.scheduler.reader.rate.Store(0)
	if err := b.scheduler.send(ctx, &scheduler.Call{Type: scheduler.Call_RECONCILE.Enum(), Reconcile: &scheduler.Call_Reconcile{}}); err != nil {
		return err
	}
	return b.reconciled.await(ctx)
}

// readState reads /state while another framework of the same principal runs short tasks.
func (b *large) readState(ctx context.Context) error {
	l, err := b.startLoad(ctx, 1)
	if err != nil {
		return err
	}
	read := make(chan error, 1)
	for first := true; len(read) == 0; first = false {
		if _, err := l.steady(ctx, b.churn, time.Second); err != nil {
			return err
		}
		if first {
			go func() { read <- b.checkState(ctx) }()
		}
	}
	return <-read
}

// checkState returns an error unless /state has all tasks.
func (b *large) checkState(ctx context.Context) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+b.all[0].master+"/state", nil)
	if err != nil {
		return err
	}
	req.Header.Set("Authorization", b.authorization(team))
	resp, err := keptAlive.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return errors.New(resp.Status)
	}
	var state struct {
		Frameworks []struct{ Tasks []struct{ ID, State string } }
	}
	body := &slowReader{Reader: resp.Body}
	body.rate.Store(1000 * stateSpeedup * int64(b.readRate))
	if err := json.NewDecoder(body).Decode(&state); err != nil {
		return err
	}
	found := map[string]bool{}
	for _, f := range state.Frameworks {
		for _, t := range f.Tasks {
			if strings.HasPrefix(t.ID, longTask) && t.State == "TASK_RUNNING" {
				found[t.ID] = true
			}
		}
	}
	if len(found) != b.total {
		return fmt.Errorf("it has %d of %d tasks", len(found), b.total)
	}
	return nil
}

// kill sends one KILL call per task, and waits until the agents have received the acknowledgements.
func (b *large) kill(ctx context.Context) error {
	var calls errgroup.Group
	var next atomic.Int64
	for range largeCalls {
		calls.Go(func() (err error) {
			for n := next.Add(1); n <= int64(b.total) && err == nil; n = next.Add(1) {
				id := &mesos.TaskID{Value: new(fmt.Sprint(longTask, n-1))}
				err = b.scheduler.send(ctx, &scheduler.Call{Type: scheduler.Call_KILL.Enum(), Kill: &scheduler.Call_Kill{TaskId: id}})
			}
			return err
		})
	}
	if err := calls.Wait(); err != nil {
		return err
	}
	if err := b.killed.await(ctx); err != nil {
		return err
	}
	return until(ctx, func() bool { return b.crowd.Tasks() == 0 })
}

// slowReader reads rate bytes per second. A rate of 0 means no limit.
type slowReader struct {
	io.Reader

	rate atomic.Int64
}

func (r *slowReader) Read(p []byte) (int, error) {
	rate := r.rate.Load()
	if rate == 0 {
		return r.Reader.Read(p)
	}
	n, err := r.Reader.Read(p[:min(len(p), 64<<10)])
	time.Sleep(time.Duration(n) * time.Second / time.Duration(rate))
	return n, err
}
