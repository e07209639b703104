package api

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/watchdog"
	"github.com/mezzo-cluster/mezzo/internal/server"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

// Volumes lists the team's local volumes.
func (c *Client) Volumes(ctx context.Context) (all []job.VolumeStatus, _ error) {
	err := c.Get(ctx, VolumesPath, &all)
	return all, err
}

// StartOperation starts a backup, a restore or a move, at most once even if the leader changes. Poll Volumes for its progress.
func (c *Client) StartOperation(ctx context.Context, r job.VolumeRequest) (o job.Operation, err error) {
	r.ID = cmp.Or(r.ID, job.NewDispatchID())
	err = c.Post(ctx, VolumesPath+"/"+string(r.Kind), r, &o)
	return o, err
}

// CancelOperation cancels a volume's operation. It fails if the operation has already switched the jobs to the new copy.
func (c *Client) CancelOperation(ctx context.Context, r job.VolumeRequest) (o job.Operation, err error) {
	err = c.Post(ctx, VolumesPath+"/cancel", r, &o)
	return o, err
}

// DeleteVolume schedules the deletion of a volume that no job uses. It's deleted as soon as its agent can be reached.
func (c *Client) DeleteVolume(ctx context.Context, r job.VolumeRequest) (s job.VolumeStatus, err error) {
	err = c.Post(ctx, VolumesPath+"/delete", r, &s)
	return s, err
}

// Export returns a volume's files as a tar archive. If the archive is cut off or damaged, Read returns an error.
// Volumes shows why an export was interrupted.
func (c *Client) Export(ctx context.Context, r job.VolumeRequest) (io.ReadCloser, error) {
	answer, err := c.stream(ctx, leader.Request{Method: http.MethodGet, Path: ExportPath + "?" + queryOf(r)})
	if err != nil {
		return nil, err
	}
	return server.VerifiedBody(answer), nil
}

// Import replaces a volume's files with those of a tar archive, or makes a new volume. It returns once the jobs have the new copy.
func (c *Client) Import(ctx context.Context, r job.VolumeRequest, archive io.Reader) (o job.Operation, _ error) {
	answer, err := c.stream(ctx, leader.Request{Method: http.MethodPut, Path: ImportPath + "?" + queryOf(r), Stream: archive})
	if err != nil {
		return o, err
	}
	defer answer.Body.Close()
	return o, json.NewDecoder(answer.Body).Decode(&o)
}

// stream sends a request without retries. It fails if the scheduler is unreachable, but has no timeout.
func (c *Client) stream(ctx context.Context, r leader.Request) (*http.Response, error) {
	if _, err := c.Volumes(ctx); err != nil { // call Volumes only to find a working scheduler, which c.turn then points to
		return nil, err
	}
	schedulers, err := c.schedulers(ctx)
	if err != nil {
		return nil, err
	}
	u := schedulers[int(c.turn.Load())%len(schedulers)]
	send := func(ctx context.Context, r leader.Request) (*http.Response, error) {
		r.Header = http.Header{TeamHeader: {c.team}, "Content-Type": {"application/x-tar"}}
		return c.login.Send(ctx, u, r)
	}
	answer, err := watchdog.Peer{Send: send, Probe: VolumesPath}.Do(ctx, r)
	if err != nil {
		return nil, fmt.Errorf("the connection to %s broke off: %w", u.Host, err)
	}
	if answer.StatusCode == http.StatusOK {
		return answer, nil
	}
	_, err = leader.Read(answer)
	if status, answered := errors.AsType[*leader.StatusError](err); answered {
		return nil, plainError{status}
	}
	return nil, cmp.Or(err, errors.New(answer.Status))
}

func queryOf(r job.VolumeRequest) string {
	return url.Values{"id": {r.ID}, "volume": {r.Volume}, "on": {r.On}, "to": {r.To}, "size": {r.Size}, "live": {strconv.FormatBool(r.Live)}}.Encode()
}
