package apiserver

import (
	"cmp"
	"net/http"
	"regexp"
	"strconv"
	"strings"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/access"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/server/rest"
)

var commitPattern = regexp.MustCompile(`^([0-9a-f]{7,64}(-dirty)?)?$`)

// releaseRequest returns nil unless a request's query asks for a release.
func releaseRequest(r *http.Request) (request *job.ReleaseRequest, _ error) {
	query := r.URL.Query()
	if !commitPattern.MatchString(query.Get("commit")) {
		return nil, rest.NewError(http.StatusBadRequest, `the commit must be a hash, which may end with "-dirty"`)
	}
	if query.Has("release") {
		request = &job.ReleaseRequest{Commit: query.Get("commit")}
	}
	return request, nil
}

// groupIn returns the group that a request's path names. The slash at its end is optional.
func groupIn(r *http.Request) string { return strings.TrimSuffix(r.PathValue("name"), "/") + "/" }

func listReleases(t *access.Team, r *http.Request) (any, error) {
	all, current, err := t.Releases(r.Context(), groupIn(r))
	return api.History{Current: cmp.Or(current, &job.Release{}).Number, Previous: all.RollbackTarget(), Releases: all}, err
}

func rollBackGroup(t *access.Team, r *http.Request) (any, error) {
	number, err := strconv.Atoi(cmp.Or(r.URL.Query().Get("back_to"), "0"))
	if err != nil {
		return nil, rest.NewError(http.StatusBadRequest, "the release must be a number")
	}
	expect, err := strconv.Atoi(cmp.Or(r.URL.Query().Get("expect"), "0"))
	if err != nil {
		return nil, rest.NewError(http.StatusBadRequest, "expect must be the number of a release")
	}
	return t.RollBackGroup(r.Context(), groupIn(r), number, expect)
}
