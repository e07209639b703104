package doctor

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/cluster/team"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team/group"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

type object = map[string]any

func encode(v any) []byte {
	text, _ := json.Marshal(v) // can't fail: callers pass plain values
	return text
}

// jobsAPI calls a job scheduler on behalf of a team. It exists because mezzod must not link the scheduler's own client.
type jobsAPI struct {
	login *leader.Client
	// address is the scheduler's host and port.
	address string
	team    string
}

// findScheduler returns a client for a scheduler that responds. The client acts as team "default", or else as the first team.
func findScheduler(ctx context.Context, login *leader.Client) (jobsAPI, error) {
	addresses, err := group.Client{Login: login}.Find(ctx)
	if err != nil {
		return jobsAPI{}, err
	}
	api := jobsAPI{login: login}
	if api.address, err = firstToAnswer(ctx, addresses); err != nil {
		return api, fmt.Errorf("no job scheduler answers: %w", err)
	}
	var listed struct{ Teams []struct{ Name string } }
	if err := api.call(ctx, "/v1/teams", nil, &listed); err != nil {
		return api, err
	}
	for _, t := range listed.Teams {
		if api.team == "" || t.Name == team.Default {
			api.team = t.Name
		}
	}
	if api.team == "" {
		return api, errors.New("the cluster has no teams")
	}
	return api, nil
}

// call POSTs body to path, or GETs path if body is nil. It retries while the schedulers have no leader.
func (a jobsAPI) call(ctx context.Context, path string, body object, into any) error {
	u, err := a.login.Parse(a.address)
	if err != nil {
		return err
	}
	r := leader.Request{Method: http.MethodGet, Path: path, Header: http.Header{"Mezzo-Team": {a.team}, "Content-Type": {"application/json"}}}
	if body != nil {
		r.Method, r.Body = http.MethodPost, encode(body)
	}
	for {
		answer, err := a.login.Send(ctx, u, r)
		if err != nil {
			return fmt.Errorf("ask the job scheduler: %w", err)
		}
		text, err := leader.Read(answer)
		if err == nil {
			return json.Unmarshal(text, into)
		}
		if !leader.IsStatus(err, http.StatusServiceUnavailable) || pause(ctx) != nil {
			return fmt.Errorf("ask the job scheduler: %w", err)
		}
	}
}

// jobStatus is the part of a job's status that a trial needs.
type jobStatus struct {
	Waiting     string     `json:"waiting"`
	FrameworkID string     `json:"framework_id"`
	Instances   []instance `json:"instances"`
	Ended       []instance `json:"ended"`
}

type instance struct {
	ID      string `json:"id"`
	Agent   string `json:"agent"`
	Host    string `json:"host"`
	IP      string `json:"ip"`
	State   string `json:"task_state"`
	Message string `json:"message"`
}

// run submits a job with one instance, and waits until the instance has ended or the callback returns true for it.
func (a jobsAPI) run(ctx context.Context, job object, wanted func(instance) bool) (jobStatus, instance, error) {
	if err := a.call(ctx, "/v1/jobs", object{"jobs": []object{job}}, new(any)); err != nil {
		return jobStatus{}, instance{}, err
	}
	for began := time.Now(); ; {
		var status jobStatus
		err := a.call(ctx, fmt.Sprint("/v1/jobs/", job["name"]), nil, &status)
		switch {
		case err != nil:
			return status, instance{}, err
		case len(status.Ended) > 0:
			return status, status.Ended[0], nil
		case slices.ContainsFunc(status.Instances, wanted):
			return status, status.Instances[0], nil
		case len(status.Instances) == 0 && status.Waiting != "" && time.Since(began) > roomTime:
			return status, instance{}, fmt.Errorf("its job has to wait: %s", status.Waiting)
		}
		_ = pause(ctx) // if ctx is canceled, the next call fails
	}
}

// purge starts to remove a job and its volume. It returns an error until both are gone, so call it repeatedly.
func (a jobsAPI) purge(ctx context.Context, name string) error {
	switch err := a.call(ctx, "/v1/jobs/"+name, nil, new(any)); {
	case err == nil:
		err := a.call(ctx, "/v1/jobs", object{"stop": []string{name}, "purge": true}, new(any))
		return cmp.Or(err, fmt.Errorf("the job %s is still there", name))
	case !leader.IsStatus(err, http.StatusNotFound):
		return err
	}
	var volumes []struct{ Name string }
	if err := a.call(ctx, "/v1/volumes", nil, &volumes); err != nil {
		return err
	}
	for _, v := range volumes {
		if strings.Contains(v.Name, name) {
			return fmt.Errorf("the volume %s is still there", v.Name)
		}
	}
	return nil
}
