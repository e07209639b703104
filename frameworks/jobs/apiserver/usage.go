package apiserver

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/access"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/cluster/ledger"
	"github.com/mezzo-cluster/mezzo/internal/server/rest"
)

// serveUsage responds with the recorded usage of the jobs that the caller may view. The request can limit it to one team.
func (s *Server) serveUsage(w http.ResponseWriter, r *http.Request) error {
	who, err := s.authenticate(r)
	if err != nil {
		return err
	}
	return s.admitted(guest(who), s.onLeader(func(w http.ResponseWriter, r *http.Request) error {
		q, err := usageQuery(r.URL.Query())
		if err != nil {
			return err
		}
		usage, err := s.recordedUsage(r.Context(), who, teamIn(r), q)
		return rest.Reply(w, usage, err)
	}))(w, r)
}

func (s *Server) recordedUsage(ctx context.Context, who access.Caller, chosen string, q ledger.Query) (job.UsageReport, error) {
	if s.lacksTeams() {
		return job.UsageReport{}, errNoTeams
	}
	none := ledger.Ledger[job.Consumer]{}.Sum(q)
	usage, admitted := job.UsageReport{Since: none.Since, Until: none.Until, Records: []job.UsageRecord{}}, chosen == ""
	for _, t := range s.guards(who, s.Roster()) {
		if chosen != "" && t.Name() != chosen {
			continue
		}
		visible, err := t.Ledger(ctx, q.Now)
		if err != nil {
			return job.UsageReport{}, err
		}
		admitted = admitted || len(visible) > 0 || !t.IsOutsider()
		addReport(&usage, t.Name(), visible.Sum(q))
		usage.Budgets = append(usage.Budgets, t.Budgets()...)
	}
	if !admitted {
		return job.UsageReport{}, rest.NewError(http.StatusForbidden, s.notAMember(who, chosen))
	}
	usage.Since = cmp.Or(usage.Since, usage.Until)
	slices.SortStableFunc(usage.Records, func(a, b job.UsageRecord) int { return a.Start.Compare(b.Start) })
	return usage, nil
}

func addReport(u *job.UsageReport, team string, r ledger.Report[job.Consumer]) {
	if u.Since.IsZero() || !r.Since.IsZero() && r.Since.Before(u.Since) {
		u.Since = r.Since
	}
	if r.Until.After(u.Until) {
		u.Until = r.Until
	}
	for _, p := range r.Periods {
		for _, row := range p.Rows {
			u.Records = append(u.Records, job.UsageRecord{Start: p.Start, End: p.End, Team: team, Job: row.Key.Job, Person: row.Key.Person, Hours: row.Hours})
		}
	}
}

func usageQuery(query url.Values) (q ledger.Query, err error) {
	q.Now = time.Now().UTC()
	if q.Since, err = optionalTime("since", query.Get("since")); err != nil {
		return q, err
	}
	if q.Until, err = optionalTime("until", query.Get("until")); err != nil {
		return q, err
	}
	if q.Step, err = time.ParseDuration(cmp.Or(query.Get("step"), "0")); err != nil || q.Step < 0 {
		return q, rest.NewError(http.StatusBadRequest, fmt.Sprintf("step must be a duration such as 1h or 24h, not %.64q", query.Get("step")))
	}
	if !q.Until.IsZero() && !q.Since.Before(q.Until) {
		return q, rest.NewError(http.StatusBadRequest, "since must be before until")
	}
	return q, nil
}

func optionalTime(parameter, text string) (t time.Time, _ error) {
	if text != "" && t.UnmarshalText([]byte(text)) != nil {
		problem := fmt.Sprintf("%s must be a time such as 2030-01-31T00:00:00Z, not %.64q", parameter, text)
		return t, rest.NewError(http.StatusBadRequest, problem)
	}
	return t, nil
}
