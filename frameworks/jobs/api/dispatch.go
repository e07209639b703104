package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/scheduler"
	"github.com/mezzo-cluster/mezzo/internal/server/rest"
)

func (t *Team) dispatch(r *http.Request) (any, error) {
	var d job.Dispatch
	if err := strictDecoder(r.Body).Decode(&d); err != nil && !errors.Is(err, io.EOF) {
		return nil, fmt.Errorf("%w: %w", job.ErrInvalid, err)
	}
	auditJob(r, "DISPATCH_JOB")
	return t.Dispatch(r.Context(), r.PathValue("name"), d, rest.Principal(r.Context()))
}

// Dispatch starts a batch job from a parameterized job. It starts only one, even if the leader changes meanwhile.
func (c *Client) Dispatch(ctx context.Context, name string, d job.Dispatch) (r job.Dispatched, err error) {
	d.ID = cmp.Or(d.ID, scheduler.NewDispatchID())
	err = c.Post(ctx, "/v1/dispatch/"+url.PathEscape(name), d, &r)
	return r, err
}
