package client

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/http"
	"net/url"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/encoding/logblock"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

// searchPatience is how long an agent may stay silent during a search.
const searchPatience = 15 * time.Second

// ErrSilent is the error of a search whose agent has been silent for too long.
var ErrSilent = errors.New("the agent doesn't answer")

// Found is an agent's answer to a search in its tasks' output.
type Found struct {
	logblock.Summary
	// Err says why the answer is incomplete. It's final once Blocks has ended.
	Err error

	body    io.ReadCloser
	lines   *json.Decoder
	first   logblock.Block
	silence *time.Timer
	stop    context.CancelCauseFunc
}

// Search starts a search on an agent, and waits for the first block. Close the result, even if it has an error.
func (c *Client) Search(ctx context.Context, agent string, params url.Values) *Found {
	f := &Found{}
	ctx, f.stop = context.WithCancelCause(ctx)
	f.silence = time.AfterFunc(searchPatience, func() { f.stop(ErrSilent) })
	defer f.silence.Stop()
	resp, err := c.sendAgent(ctx, &Agent{ID: agent}, leader.Request{Method: http.MethodGet, Path: logblock.Path + "?" + params.Encode()})
	switch {
	case err != nil:
		f.Err = cmp.Or(context.Cause(ctx), err)
	case resp.StatusCode != http.StatusOK:
		_, f.Err = leader.Read(resp)
	default:
		f.body, f.lines = resp.Body, json.NewDecoder(f)
		if f.decode(&f.Summary) {
			f.decode(&f.first)
		}
	}
	return f
}

// Search is like Client.Search, for this sandbox's output.
func (s *Sandbox) Search(ctx context.Context, params url.Values) *Found {
	params = params.Clone()
	params.Set("sandbox", s.dir)
	params.Set("task", s.task.GetTaskId().GetValue())
	return s.client.Search(ctx, AgentOf(s.task).ID, params)
}

// Read reads the response, and gives up if the agent stays silent. The time between two calls doesn't count.
func (f *Found) Read(b []byte) (int, error) {
	f.silence.Reset(searchPatience)
	defer f.silence.Stop()
	return f.body.Read(b)
}

func (f *Found) decode(into any) (ok bool) {
	if err := f.lines.Decode(into); err != nil {
		f.Err = fmt.Errorf("the answer broke off: %w", err)
	}
	return f.Err == nil
}

// Blocks yields the output in order. Call it once.
func (f *Found) Blocks() iter.Seq[logblock.Block] {
	return func(yield func(logblock.Block) bool) {
		for b := f.first; f.Err == nil && b.Task != "" && yield(b); {
			b = logblock.Block{}
			f.decode(&b)
		}
	}
}

// Close ends the request.
func (f *Found) Close() { f.stop(nil) }

// Machines returns the host names of all agents by their IDs, including the agents that are missing.
func (c *Client) Machines(ctx context.Context) (map[string]string, error) {
	agents, err := c.Agents(ctx)
	if err != nil {
		return nil, err
	}
	inactive, err := c.InactiveAgents(ctx)
	names := map[string]string{}
	for _, a := range agents {
		names[a.GetAgentInfo().GetId().GetValue()] = a.GetAgentInfo().GetHostname()
	}
	for _, a := range inactive {
		names[a.ID] = cmp.Or(a.Hostname, a.ID)
	}
	return names, err
}
