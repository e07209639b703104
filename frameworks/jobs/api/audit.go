package api

import (
	"context"
	"errors"
	"maps"
	"net/http"
	"slices"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/encoding/display"
	"github.com/mezzo-cluster/mezzo/internal/server"
	"github.com/mezzo-cluster/mezzo/internal/server/audit"
	"github.com/mezzo-cluster/mezzo/internal/server/rest"
	"github.com/mezzo-cluster/mezzo/internal/server/signin"
)

// from adds the caller to a request's context. team is empty for a request that concerns all teams.
func (s *Server) from(r *http.Request, who signin.Identity, team string) *http.Request {
	c := rest.Caller{Principal: server.Principal{Name: who.Principal, Groups: who.Groups}, Address: r.RemoteAddr, Auditor: s.Audit}
	if team != "" {
		c.Scope = "team " + team
	}
	return rest.WithCaller(r, c)
}

func auditJob(r *http.Request, action string) {
	rest.Audit(r.Context(), action, "job "+audit.ID(r.PathValue("name")))
}

// AuditSubmission is rest.Audit for each kind of change in a submission. It records the names of secrets, but not their values.
func AuditSubmission(ctx context.Context, s job.Submission) {
	list := func(action, kind string, names []string) {
		ids := make([]string, len(names))
		for n, name := range names {
			ids[n] = kind + " " + audit.ID(name)
		}
		if len(ids) > 0 {
			rest.Audit(ctx, action, display.List(ids))
		}
	}
	var jobs []string
	for _, spec := range s.Jobs {
		jobs = append(jobs, spec.Name)
	}
	list("RUN_JOB", "job", jobs)
	if s.Purge {
		list("PURGE_JOB", "job", s.Stop)
	} else {
		list("STOP_JOB", "job", s.Stop)
	}
	list("SCALE_JOB", "job", slices.Sorted(maps.Keys(s.Scale)))
	list("KILL_INSTANCE", "instance", s.Kill)
	list("WIPE_INSTANCE", "instance", s.Wipe)
	list("SET_SECRET", "secret", slices.Sorted(maps.Keys(s.Secrets)))
	list("SET_NOTE", "note", slices.Sorted(maps.Keys(s.Notes)))
}

// deny returns err. If that forbids a change or a backup, it records the denial.
func (s *Server) deny(r *http.Request, who signin.Identity, err error) error {
	refused, _ := errors.AsType[rest.Error](err)
	if refused.Status == http.StatusForbidden && (r.Method != http.MethodGet || r.URL.Path == "/v1/backup") {
		object := audit.ID(r.Method) + " " + audit.ID(r.URL.Path)
		rest.Record(s.from(r, who, "").Context(), audit.Entry{Action: "REQUEST", Object: object, Denied: refused.Text})
	}
	return err
}
