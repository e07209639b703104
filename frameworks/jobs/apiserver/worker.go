package apiserver

import (
	"fmt"
	"net/http"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/access"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

func listDispatches(t *access.Team, r *http.Request) (any, error) {
	return t.Dispatches(r.Context(), r.PathValue("name"))
}

func markIdle(t *access.Team, r *http.Request) (any, error) {
	var body job.IdleDispatches
	if err := strictDecoder(r.Body).Decode(&body); err != nil {
		return nil, fmt.Errorf(`%w: %w; the body is like {"idle": ["ID"]}`, job.ErrInvalid, err)
	}
	if err := t.MarkIdle(r.Context(), r.PathValue("name"), body.Idle); err != nil {
		return nil, err
	}
	return body, nil
}
