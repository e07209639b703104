package api

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/scheduler"
	"github.com/mezzo-cluster/mezzo/internal/server/audit"
	"github.com/mezzo-cluster/mezzo/internal/server/rest"
)

// Too many jobs are refused before all of them are in memory, even if a second list would replace them.
func TestDecodingSubmissions(t *testing.T) {
	t.Parallel()
	empty := func(n int) string { return `"jobs":[{}` + strings.Repeat(",{}", n-1) + "]" }
	read := submission(func(_ context.Context, s job.Submission) (string, error) {
		return fmt.Sprintf("%d jobs, stop %v", len(s.Jobs), s.Stop), nil
	})
	for fields, want := range map[string]string{
		empty(scheduler.MaxSubmission):                  "1000 jobs",
		empty(scheduler.MaxSubmission + 1):              "at most 1000 jobs",
		empty(scheduler.MaxSubmission+1) + `,"jobs":[]`: "at most 1000 jobs",
		`"jobs":null,"stop":["a"]`:                      "0 jobs, stop [a]",
		`"jobs":{}`:                                     "must be a list",
		`"jobs":[{"nmae":"a"}]`:                         `unknown field "nmae"`,
		`"author":"somebody"`:                           `unknown field "author"`,
	} {
		if got := fmt.Sprint(read(httptest.NewRequest(http.MethodPost, "/", strings.NewReader("{"+fields+"}")))); !strings.Contains(got, want) {
			t.Errorf("%.40s: got %s, want %s", fields, got, want)
		}
	}
}

func TestAuditHasOnlyTheFirstNames(t *testing.T) {
	t.Parallel()
	var log strings.Builder
	caller := rest.Caller{Auditor: audit.NewAuditor(slog.New(slog.NewTextHandler(&log, nil)))}
	r := rest.WithCaller(httptest.NewRequest(http.MethodPost, "/v1/jobs", nil), caller)
	AuditSubmission(r.Context(), job.Submission{Stop: strings.Split("abcdefg", "")})
	const want = `action=STOP_JOB object="job a, job b, job c, job d, job e and 2 more"`
	if !strings.Contains(log.String(), want) {
		t.Errorf("got %s, want %s", &log, want)
	}
}
