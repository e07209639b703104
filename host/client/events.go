package client

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/recordio"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/master"
)

// maxSilence is how long a stream may be silent before it counts as dead: five heartbeats.
const maxSilence = 75 * time.Second

// Stream says which events to read.
type Stream struct {
	// Agent is the agent that sends them, or nil for the leading master.
	Agent *Agent
	// Whole keeps executors and the details of tasks in the first event. Otherwise, its tasks are like those of Client.Tasks.
	Whole bool
}

// Events calls handle for each event of a stream, until ctx ends or handle returns an error. It leaves out heartbeats. When the
// stream breaks, it calls away once, and subscribes again as soon as it can. Each subscription begins with SUBSCRIBED, which has the
// current state; the events in between are lost.
func (c *Client) Events(ctx context.Context, of Stream, handle func(*master.Event) error, away func(error)) error {
	pause := backoff.Backoff{First: 100 * time.Millisecond, Last: 2 * time.Second}
	for first := true; ; first = false {
		subscribed := false
		err := c.events(ctx, of, func(e *master.Event) error {
			subscribed = true
			return handle(e)
		})
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case !leader.IsAway(err), first && !subscribed:
			return err
		case subscribed:
			away(err)
		}
		if err := pause.Wait(ctx); err != nil {
			return err
		}
	}
}

// events reads one subscription. It always returns an error.
func (c *Client) events(ctx context.Context, of Stream, handle func(*master.Event) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	resp, err := c.subscribeEvents(ctx, of.Agent)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode/100 != 2 {
		_, err := leader.Read(resp)
		return err
	}
	decode := snapshotDetails.decode
	if of.Whole {
		decode = proto.Unmarshal
	}
	for records := recordio.NewReader(resp.Body, leader.MaxAnswer); ; {
		silent := time.AfterFunc(maxSilence, cancel)
		record, err := records.Next()
		silent.Stop()
		if err != nil {
			return leader.Away(errors.New("the event stream ended"))
		}
		e := &master.Event{}
		if err := decode(record, e); err != nil {
			return fmt.Errorf("decode event: %w", err)
		}
		if e.GetType() == master.Event_HEARTBEAT {
			continue
		}
		if err := handle(e); err != nil {
			return err
		}
	}
}

func (c *Client) subscribeEvents(ctx context.Context, at *Agent) (*http.Response, error) {
	req, err := leader.Post("/api/v1", &master.Call{Type: master.Call_SUBSCRIBE.Enum()})
	if err != nil {
		return nil, err
	}
	if at == nil {
		return c.Do(ctx, req)
	}
	req.Path += "/events"
	return c.sendAgent(ctx, at, req)
}
