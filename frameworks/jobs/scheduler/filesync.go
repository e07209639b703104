package scheduler

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/container/jobproto"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/recordio"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/agent"
)

const (
	// maxSyncWorkers is how many agents receive files at once. Each agent receives one instance's files at a time.
	maxSyncWorkers  = 32
	deliveryTimeout = 30 * time.Second
	// A delivery counts as failed after maxRefusals refusals, or after failing for retryDeadline. If the agent is down,
	// its instances are marked unreachable before the deadline, and they get their files when the agent returns.
	maxRefusals     = 3
	retryDeadline   = 5 * time.Minute
	maxRetryBackoff = 15 * time.Second
)

// fileSyncer copies rendered templates into running containers, using nested container sessions with the team's own
// rights. It finds its work by comparing the stored files with what each instance is known to have, so a new leader can
// pick up where the old one stopped. After a leader change, an instance may get the same signal twice.
type fileSyncer struct {
	session *session
	// pending maps instance IDs to their outstanding deliveries. The busy set holds the agents that are receiving files right now.
	pending map[string]*delivery
	busy    map[string]bool
}

// delivery holds what an instance has yet to receive. While an agent is busy, only that agent's goroutine may use its deliveries.
type delivery struct {
	instance   *job.Instance
	generation int
	files      []job.RenderedFile
	signals    []string
	// failures and refusals count attempts since the last success. failing is when the failures began, and next is when to retry.
	failures, refusals int
	failing, next      time.Time
}

// refusedError is a failure that a retry is unlikely to fix.
type refusedError struct{ error }

func (s *session) syncFiles(ctx context.Context) error {
	f, done := &fileSyncer{session: s, busy: map[string]bool{}}, make(chan string, maxSyncWorkers)
	var running sync.WaitGroup
	defer running.Wait()
	due := map[string][]*delivery{}
	for rounds := time.Tick(templateRound); ; {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case id := <-done:
			delete(f.busy, id)
		case now := <-rounds:
			due = f.due(s.team.State(), now)
		}
		for id, all := range due {
			if len(f.busy) == maxSyncWorkers {
				break
			}
			delete(due, id)
			f.busy[id] = true
			running.Go(func() {
				defer s.catchPanic(new(error))
				f.syncAgent(ctx, all)
				done <- id
			})
		}
	}
}

func (f *fileSyncer) due(state *job.State, now time.Time) map[string][]*delivery {
	known, due := f.pending, map[string][]*delivery{}
	f.pending = map[string]*delivery{}
	for _, j := range state.Jobs() {
		if len(j.Renderings) == 0 {
			continue
		}
		for i := range state.InstancesFrom(j.Name, 0) {
			r := j.Rendering(i.Revision)
			if r == nil || i.Phase != job.Running || i.Templated.Delivered == r.Generation {
				continue
			}
			files, signals := r.Deliverable(j.TaskOf(i).Templates(), i.Templated)
			if len(files) == 0 {
				continue
			}
			d := cmp.Or(known[i.ID], &delivery{})
			if f.pending[i.ID] = d; f.busy[i.Agent] || now.Before(d.next) {
				continue
			}
			d.instance, d.generation, d.files, d.signals = i, r.Generation, files, signals
			due[i.Agent] = append(due[i.Agent], d)
		}
	}
	return due
}

// syncAgent makes the deliveries to one agent, and returns when their results are stored.
func (f *fileSyncer) syncAgent(ctx context.Context, all []*delivery) {
	t := f.session.team
	for _, d := range all {
		err := t.send(ctx, d)
		if ctx.Err() != nil {
			return
		}
		problem, final := d.recordAttempt(err, time.Now(), t.Problem() == "")
		if d.failures == 1 {
			t.Log.Warn("cannot update an instance's files", "instance", d.instance.ID, "error", err)
		}
		if final {
			_, _ = ask(ctx, t, func(c *core.Core) (none struct{}, _ error) { // fails only if the session has ended
				c.Delivered(d.instance.ID, d.generation, problem)
				return none, nil
			})
		}
		if err != nil && !errors.As(err, new(refusedError)) {
			return // the remaining deliveries would hit the same timeout
		}
	}
}

// recordAttempt records the result of a delivery attempt. If it returns true, the caller must report the result to the
// core. A failed delivery is still retried after it has been reported.
func (d *delivery) recordAttempt(err error, now time.Time, connected bool) (problem string, final bool) {
	if err == nil {
		d.failures, d.refusals = 0, 0
		return "", true
	}
	if d.failures++; d.failures == 1 || !connected {
		d.failing = now
	}
	// A program that is still starting may not handle its signal yet, so that error doesn't count as a refusal.
	if errors.As(err, new(refusedError)) && (d.instance.Unmet == 0 || !strings.HasPrefix(err.Error(), jobproto.Unhandled)) {
		d.refusals++
	}
	d.next = now.Add(min(time.Duration(d.failures)*time.Second, maxRetryBackoff))
	return err.Error(), !d.instance.Templated.Undelivered && (d.refusals >= maxRefusals || now.Sub(d.failing) >= retryDeadline)
}

// commands returns the arguments for each nested container session of a delivery. Only a front door's files are large
// enough to need several sessions. The last session sends the signals.
func (d *delivery) commands() (all [][]string) {
	var pairs []string
	size := 0
	for _, f := range d.files {
		if size > 0 && size+len(f.Content) > job.MaxDoorPart {
			all = append(all, append(jobproto.ReplaceArguments(nil), pairs...))
			pairs, size = nil, 0
		}
		pairs = append(pairs, f.Path, f.Content)
		size += len(f.Content)
	}
	return append(all, append(jobproto.ReplaceArguments(d.signals), pairs...))
}

func (t *Team) send(ctx context.Context, d *delivery) error {
	for _, arguments := range d.commands() {
		if err := t.replaceFiles(ctx, d.instance, arguments); err != nil {
			return err
		}
	}
	return nil
}

func (t *Team) replaceFiles(ctx context.Context, i *job.Instance, arguments []string) error {
	ctx, cancel := context.WithTimeout(ctx, deliveryTimeout)
	defer cancel()
	container := &mesos.ContainerID{Value: &i.Templated.Container}
	if i.Templated.Parent != "" {
		container.Parent = &mesos.ContainerID{Value: &i.Templated.Parent}
	}
	request, err := leader.Post("/agents/"+url.PathEscape(i.Agent)+"/api/v1?input=false", &agent.Call{
		Type: agent.Call_LAUNCH_NESTED_CONTAINER_SESSION.Enum(), LaunchNestedContainerSession: &agent.Call_LaunchNestedContainerSession{
			ContainerId: &mesos.ContainerID{Value: new("files-" + rand.Text()), Parent: container},
			Command:     &mesos.CommandInfo{Shell: new(false), Value: &arguments[0], Arguments: arguments},
		},
	})
	if err != nil {
		return err
	}
	response, err := t.Masters.Do(ctx, request)
	if err != nil {
		return err
	}
	if status := response.StatusCode; status/100 != 2 {
		if _, err = leader.Read(response); status == http.StatusBadRequest || status == http.StatusForbidden {
			return refusedError{err}
		}
		return err
	}
	defer response.Body.Close()
	output, err := readOutput(response.Body)
	switch {
	case output == jobproto.Replaced:
		return nil
	case err != nil:
		return fmt.Errorf("read the agent's response: %w", err)
	case strings.Contains(output, jobproto.ReplaceFiles):
		return refusedError{errors.New("the instance's runtime can't replace files; upgrade its agent and its runtime plugin")}
	}
	return refusedError{errors.New(cmp.Or(strings.TrimSpace(output), "the agent's runtime has ended the session"))}
}

func readOutput(body io.Reader) (output string, _ error) {
	const most = 16 << 10
	for records := recordio.NewReader(body, most); len(output) < most; {
		var message agent.ProcessIO
		record, err := records.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err = cmp.Or(err, proto.Unmarshal(record, &message)); err != nil {
			return output, err
		}
		output += string(message.GetData().GetData())
	}
	return output, nil
}
