package main

import (
	"context"
	"net/http"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/sdk/framework"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
)

// testScheduler is a framework that notes when its events arrive.
type testScheduler struct {
	*framework.Subscription

	events    chan stamped
	rescinded sync.Map // IDs of offers, until nextOffer skips them
}

// stamped is an event with the moment at which it arrived.
type stamped struct {
	event *scheduler.Event
	at    time.Time
	err   error
}

// keptAlive keeps enough connections for frameworks that make several calls at a time.
var keptAlive = &http.Transport{MaxIdleConnsPerHost: 300, MaxConnsPerHost: 300, DisableCompression: true}

// subscribe adds a framework of the team. Its stream ends with ctx.
func (m *masters) subscribe(ctx context.Context) (*testScheduler, error) {
	login, err := leader.New(leader.Config{Masters: m.agent.Masters, Principal: team, Secret: m.secret, Transport: keptAlive})
	if err != nil {
		return nil, err
	}
	subscription, err := framework.Subscribe(ctx, login, &scheduler.Call_Subscribe{FrameworkInfo: teamFramework()})
	if err != nil {
		return nil, err
	}
	s := &testScheduler{Subscription: subscription, events: make(chan stamped, 1<<16)}
	go s.read()
	return s, nil
}

func (s *testScheduler) read() {
	for {
		event, err := s.Next()
		s.events <- stamped{event, time.Now(), err}
		if err != nil {
			return
		}
	}
}

// launch accepts an offer with tasks; what is left comes back at once.
func (s *testScheduler) launch(ctx context.Context, offer *mesos.Offer, tasks []*mesos.TaskInfo) error {
	return s.Call(ctx, &scheduler.Call{Type: scheduler.Call_ACCEPT.Enum(), Accept: &scheduler.Call_Accept{
		OfferIds:   []*mesos.OfferID{offer.Id},
		Operations: []*mesos.Offer_Operation{framework.Launch(tasks...)},
		Filters:    &mesos.Filters{RefuseSeconds: proto.Float64(0)},
	}})
}

func (s *testScheduler) acknowledge(ctx context.Context, st *mesos.TaskStatus) error {
	if len(st.Uuid) == 0 {
		return nil
	}
	return s.Call(ctx, &scheduler.Call{Type: scheduler.Call_ACKNOWLEDGE.Enum(), Acknowledge: &scheduler.Call_Acknowledge{
		AgentId: st.AgentId, TaskId: st.TaskId, Uuid: st.Uuid,
	}})
}

// taskCPUs and taskMem are the resources of a benchmark's task. Memory is in MB.
const (
	taskCPUs = 0.1
	taskMem  = 32
)

// task describes a command task.
func task(id, command string, offer *mesos.Offer) *mesos.TaskInfo {
	return &mesos.TaskInfo{
		Name: &id, TaskId: &mesos.TaskID{Value: &id}, AgentId: offer.AgentId,
		Command:   &mesos.CommandInfo{Shell: proto.Bool(false), Value: proto.String(command)},
		Resources: []*mesos.Resource{framework.Scalar("cpus", taskCPUs), framework.Scalar("mem", taskMem)},
	}
}
