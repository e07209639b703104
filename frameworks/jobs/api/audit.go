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
)

// caller is who has sent a request, and for which team.
type caller struct {
	server.Principal
	address, team string
	auditor       *audit.Auditor
}

type callerKey struct{}

// from adds the caller to a request's context. team is empty for a request that concerns all teams.
func (s *Server) from(r *http.Request, who identity, team string) *http.Request {
	c := caller{server.Principal{Name: who.Principal, Groups: who.Groups}, r.RemoteAddr, team, s.Audit}
	return r.WithContext(context.WithValue(r.Context(), callerKey{}, c))
}

// Principal returns who has sent a request. It's empty in a cluster without authentication.
func Principal(ctx context.Context) string {
	c, _ := ctx.Value(callerKey{}).(caller)
	return c.Name
}

func record(ctx context.Context, e audit.Entry) {
	c, _ := ctx.Value(callerKey{}).(caller)
	if c.auditor == nil {
		return
	}
	if c.team != "" {
		e.Object = "team " + c.team + ": " + e.Object
	}
	e.Principal, e.Address = c.Principal, c.address
	c.auditor.Record(ctx, e)
}

// Audit records that a request may make a change. Call it before the change, and format the names in object with audit.ID.
func Audit(ctx context.Context, action, object string) {
	record(ctx, audit.Entry{Action: action, Object: object})
}

func auditJob(r *http.Request, action string) {
	Audit(r.Context(), action, "job "+audit.ID(r.PathValue("name")))
}

// AuditSubmission is Audit for each kind of change in a submission. It records the names of secrets, but not their values.
func AuditSubmission(ctx context.Context, s job.Submission) {
	list := func(action, kind string, names []string) {
		ids := make([]string, len(names))
		for n, name := range names {
			ids[n] = kind + " " + audit.ID(name)
		}
		if len(ids) > 0 {
			Audit(ctx, action, display.List(ids))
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
func (s *Server) deny(r *http.Request, who identity, err error) error {
	refused, _ := errors.AsType[refusal](err)
	if refused.status == http.StatusForbidden && (r.Method != http.MethodGet || r.URL.Path == "/v1/backup") {
		object := audit.ID(r.Method) + " " + audit.ID(r.URL.Path)
		record(s.from(r, who, "").Context(), audit.Entry{Action: "REQUEST", Object: object, Denied: refused.text})
	}
	return err
}
