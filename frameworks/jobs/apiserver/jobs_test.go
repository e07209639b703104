package apiserver

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/access"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/scheduler"
)

// Too many jobs are refused before all of them are in memory, even if a second list would replace them.
func TestDecodingSubmissions(t *testing.T) {
	t.Parallel()
	empty := func(n int) string { return `"jobs":[{}` + strings.Repeat(",{}", n-1) + "]" }
	read := submission(func(_ context.Context, _ *access.Team, s job.Submission) (string, error) {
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
		if got := fmt.Sprint(read(nil, httptest.NewRequest(http.MethodPost, "/", strings.NewReader("{"+fields+"}")))); !strings.Contains(got, want) {
			t.Errorf("%.40s: got %s, want %s", fields, got, want)
		}
	}
}
