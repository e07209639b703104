package apiserver

import (
	"encoding/json"
	"fmt"
	"net/http"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/access"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/jobfile"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
	"github.com/mezzo-cluster/mezzo/internal/server/rest"
)

// JobFile is a job's current version as a job file.
type JobFile struct {
	Version int `json:"version"`
	// HCL names the job's secrets, but doesn't have their values.
	HCL string `json:"hcl"`
}

func fileOfJob(t *access.Team, r *http.Request) (any, error) {
	j, _, err := t.Job(r.Context(), r.PathValue("name"))
	if err != nil {
		return nil, err
	}
	text, err := formatCopy(j.Spec())
	if err != nil {
		return nil, rest.NewError(http.StatusUnprocessableEntity, fmt.Sprintf("write job %s as a file: %v", j.Name, err))
	}
	return JobFile{Version: j.Current().Number, HCL: string(text)}, nil
}

// formatCopy formats a deep copy of a job, because formatting normalizes the job, and a stored job must never change.
func formatCopy(stored *job.Spec) ([]byte, error) {
	data, err := json.Marshal(stored)
	if err != nil {
		return nil, err
	}
	var spec job.Spec
	if err := json.Unmarshal(data, &spec); err != nil {
		return nil, err
	}
	return jobfile.Format([]job.Spec{spec})
}

func usageOfJob(t *access.Team, r *http.Request) (any, error) {
	j, state, err := t.Job(r.Context(), r.PathValue("name"))
	if err != nil {
		return nil, err
	}
	admit.From(r.Context()).Pause() // release the admission seat, so that a slow agent can't block other reads
	return t.Usage(r.Context(), state, j), nil
}

func dayOfJob(t *access.Team, r *http.Request) (any, error) {
	return t.LastDay(r.Context(), r.PathValue("name"))
}

func refusalsOfJob(t *access.Team, r *http.Request) (any, error) {
	return t.Refusals(r.Context(), r.PathValue("name"))
}
