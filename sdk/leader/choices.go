package leader

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"

	"google.golang.org/protobuf/proto"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
)

// Intent describes the framework and the task that a client is about to run.
type Intent struct {
	// Framework holds the one role and the user that the client would like to use.
	Framework *mesos.FrameworkInfo
	// Task is the task to run, or nil for a generic task. Its command isn't sent, so the master assumes it runs as the framework's user.
	Task *mesos.TaskInfo
	// OS is the operating system of the task's agent. Empty means linux.
	OS string
	// Reserve tells Client.Choices to also ask whether the framework may reserve disk space for its role.
	Reserve bool
}

// Choices lists the roles and users that policies allow for an Intent. If the requested role or user is allowed, it's the only
// entry in its list. Users is set only if Roles has exactly one entry. A list is empty if the master can't tell what's allowed.
type Choices struct {
	Roles []string `json:"roles"`
	Users []string `json:"users"`
	// CannotReserve is the reason that policies deny the reservation. It's empty if they allow it, or if Intent.Reserve is false.
	CannotReserve string `json:"cannot_reserve,omitempty"`
}

// Choices asks the master which roles and users the client may use. The result is empty if the master (such as Mesos) lacks the endpoint.
func (c *Client) Choices(ctx context.Context, in Intent) (Choices, error) {
	call := &scheduler.Call{Subscribe: &scheduler.Call_Subscribe{FrameworkInfo: in.Framework}}
	if in.Task != nil {
		task := proto.CloneOf(in.Task)
		task.Command, task.AgentId = nil, &mesos.AgentID{Value: new(string)} // don't send the command, which may contain secrets
		call.Accept = &scheduler.Call_Accept{Operations: []*mesos.Offer_Operation{{
			Launch: &mesos.Offer_Operation_Launch{TaskInfos: []*mesos.TaskInfo{task}},
		}}}
	}
	query := url.Values{"os": {in.OS}}
	if in.Reserve {
		query.Set("reserve", "true")
	}
	req, err := Post("/auth/choices?"+query.Encode(), call)
	if err != nil {
		return Choices{}, err
	}
	var body []byte
	resp, err := c.Do(ctx, req)
	if err == nil {
		body, err = Read(resp)
	}
	if IsStatus(err, http.StatusNotFound) {
		return Choices{}, nil
	}
	if err != nil {
		return Choices{}, err
	}
	var answer Choices
	if err := json.Unmarshal(body, &answer); err != nil {
		return Choices{}, fmt.Errorf("decode the allowed roles and users: %w", err)
	}
	return answer, nil
}
