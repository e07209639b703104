package leader

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/master"
)

// Operator makes a call of the operator API. For calls without a response, it returns an empty one.
func (c *Client) Operator(ctx context.Context, call *master.Call) (*master.Response, error) {
	req, err := Post("/api/v1", call)
	if err != nil {
		return nil, err
	}
	req.Once = !idempotent(call.GetType())
	resp, err := c.Do(ctx, req)
	if err != nil {
		return nil, err
	}
	data, err := Read(resp)
	if err != nil {
		return nil, err
	}
	answer := &master.Response{}
	if err := proto.Unmarshal(data, answer); err != nil {
		return nil, fmt.Errorf("decode response to %s: %w", call.GetType(), err)
	}
	return answer, nil
}

// idempotent reports whether it does no harm to carry out a call twice.
func idempotent(t master.Call_Type) bool {
	return strings.HasPrefix(t.String(), "GET_") || slices.Contains([]master.Call_Type{
		master.Call_LIST_FILES, master.Call_READ_FILE, master.Call_SET_LOGGING_LEVEL, master.Call_TEARDOWN, master.Call_MARK_AGENT_GONE,
		master.Call_DRAIN_AGENT, master.Call_DEACTIVATE_AGENT,
		master.Call_UPDATE_QUOTA, master.Call_UPDATE_WEIGHTS,
	}, t)
}
