package api

import (
	"context"
	"fmt"
	"net/http"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/access"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

const imagesPath = "/v1/images"

func listImages(t *access.Team, r *http.Request) (any, error) {
	return access.ListImages(r.Context(), t)
}

func onTag(call func(context.Context, *access.Team, job.ImageTag) (job.ImageTag, error)) route {
	return func(t *access.Team, r *http.Request) (any, error) {
		var tag job.ImageTag
		if err := strictDecoder(r.Body).Decode(&tag); err != nil {
			return nil, fmt.Errorf("%w: %w", job.ErrInvalid, err)
		}
		return call(r.Context(), t, tag)
	}
}

// servePull answers agents as a registry does. They have a token for one image instead of a login.
func (s *Server) servePull(w http.ResponseWriter, r *http.Request) error {
	if r.URL.Path == "/v2/" { // clients ask whether this is a registry
		return nil
	}
	pull, err := s.Uploads.AuthenticatePull(r)
	if err != nil {
		return err
	}
	return s.serveCopy(w, r, pull.Team, pull.Serve)
}
