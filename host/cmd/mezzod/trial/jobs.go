package trial

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/cluster/team"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team/group"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

const (
	// roomTime is how long a job waits for resources. offerTime applies if there is room, as after a restart, but no offer yet.
	roomTime, offerTime = 5 * time.Second, 20 * time.Second
	// waitingForOffers is how the scheduler says so.
	waitingForOffers = "there is room"
)

// errHangs means that a task was launched, but hasn't got far enough in time.
var errHangs = errors.New("it has taken too long; the machine may be very busy")

var errWaits = errors.New("its job has to wait")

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
	teams   []string // all that the user may use
}

// findScheduler returns a client for a scheduler that responds. The client acts as team "default", or else as the first team.
func findScheduler(ctx context.Context, login *leader.Client) (jobsAPI, error) {
	addresses, err := group.Client{Login: login}.Find(ctx)
	if err != nil {
		return jobsAPI{}, err
	}
	api := jobsAPI{login: login}
	if api.address, err = FirstToAnswer(ctx, addresses); err != nil {
		return api, fmt.Errorf("no job scheduler answers: %w", err)
	}
	var listed struct{ Teams []struct{ Name string } }
	if err := api.call(ctx, "/v1/teams", nil, &listed); err != nil {
		return api, err
	}
	for _, t := range listed.Teams {
		api.teams = append(api.teams, t.Name)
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
	Instances   []Instance `json:"instances"`
	Ended       []Instance `json:"ended"`
}

// Instance is the task of a trial's job.
type Instance struct {
	ID      string `json:"id"`
	Agent   string `json:"agent"`
	Host    string `json:"host"`
	IP      string `json:"ip"`
	State   string `json:"task_state"`
	Message string `json:"message"`
}

// run submits a job with one instance, and waits until the instance has ended or the callback returns true for it.
func (a jobsAPI) run(ctx context.Context, job object, limit time.Duration, wanted func(Instance) bool) (jobStatus, Instance, error) {
	submitting, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	if err := a.call(submitting, "/v1/jobs", object{"jobs": []object{job}}, new(any)); err != nil {
		return jobStatus{}, Instance{}, err
	}
	ctx, cancel = context.WithTimeout(ctx, limit+patience) // it starts only now, or it could end before a hang is noticed
	defer cancel()
	for began := time.Now(); ; _ = pause(ctx) { // if ctx is canceled, the next call fails
		var status jobStatus
		err := a.call(ctx, fmt.Sprint("/v1/jobs/", job["name"]), nil, &status)
		waited, launched := time.Since(began), len(status.Instances) > 0
		switch {
		case err != nil:
			return status, Instance{}, err
		case len(status.Ended) > 0:
			return status, status.Ended[0], nil
		case launched && wanted(status.Instances[0]):
			return status, status.Instances[0], nil
		case launched && waited > limit:
			return status, status.Instances[0], errHangs
		case launched, status.Waiting == "":
		case waited > offerTime, waited > roomTime && !strings.Contains(status.Waiting, waitingForOffers):
			return status, Instance{}, fmt.Errorf("%w: %s", errWaits, status.Waiting)
		}
	}
}

// remove removes jobs and their volumes, and waits until they are gone.
func (a jobsAPI) remove(ctx context.Context, names ...string) error {
	ctx, cancel := context.WithTimeout(ctx, cleanupTime)
	defer cancel()
	for {
		var err error
		for _, name := range names {
			err = errors.Join(err, a.purge(ctx, name))
		}
		if err == nil || pause(ctx) != nil {
			return err
		}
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

// FirstToAnswer dials all addresses concurrently, and returns the first one to accept a connection.
func FirstToAnswer(ctx context.Context, addresses []string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, patience/2)
	defer cancel()
	answered, failures := make(chan string, len(addresses)), make(chan error, len(addresses))
	for _, address := range addresses {
		go func() {
			conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
			if err != nil {
				failures <- err
				return
			}
			_ = conn.Close()
			answered <- address
		}()
	}
	err := errors.New("there is no address")
	for range addresses {
		select {
		case address := <-answered:
			return address, nil
		case err = <-failures:
		}
	}
	return "", err
}

func pause(ctx context.Context) error { return backoff.Sleep(ctx, 50*time.Millisecond) }
