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

// Intent is what a client is about to run.
type Intent struct {
	// Framework has one role and a user: those that the client would like.
	Framework *mesos.FrameworkInfo
	// Task is the task, or nil for any plain one. Its command isn't sent, so it runs as the framework's user.
	Task *mesos.TaskInfo
	// OS is the operating system of the task's agent. Empty means linux.
	OS string
	// Reserve also asks whether the framework may reserve disk space for its role.
	Reserve bool
}

// Choices are the roles and users that policies allow for an Intent. If the intent's own role is allowed, it's the only one, and so is
// its user. There are users only if there is exactly one role. A list is empty if the master can't tell.
type Choices struct {
	Roles []string `json:"roles"`
	Users []string `json:"users"`
	// CannotReserve says why policies deny the reservation, if the Intent has one and they do.
	CannotReserve string `json:"cannot_reserve,omitempty"`
}

// Choices asks which roles and users the client may use. If the master doesn't know the question, as with Mesos, the answer is empty.
func (c *Client) Choices(ctx context.Context, in Intent) (Choices, error) {
	call := &scheduler.Call{Subscribe: &scheduler.Call_Subscribe{FrameworkInfo: in.Framework}}
	if in.Task != nil {
		task := proto.CloneOf(in.Task)
		task.Command, task.AgentId = nil, &mesos.AgentID{Value: new(string)} // a command can have secrets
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
