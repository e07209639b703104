package command

import (
	"cmp"
	"context"
	"net/url"
	"os"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/tasklist"
	"github.com/mezzo-cluster/mezzo/internal/jobtask"
	"github.com/mezzo-cluster/mezzo/internal/savedlogin"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

// Session gives commands outside this package, such as `mezzo logs`, access to the job scheduler.
type Session struct{ *app }

// NewSession returns a session, without connecting. An empty address or team selects the default.
func NewSession(login *leader.Login, logins *savedlogin.Flags, address, team string) (Session, error) {
	a := newApp(login)
	a.logins, a.schedulers, a.team = logins, cmp.Or(address, schedulersInEnvironment()), cmp.Or(team, os.Getenv("MEZZO_TEAM"))
	return Session{a}, a.newClient()
}

// Tasks calls report for each task that matches the query.
func (s Session) Tasks(ctx context.Context, q jobtask.Query, report func(jobtask.Task) error) error {
	return tasklist.List(ctx, s.client, q, report)
}

// Usage decodes the usage of the user's teams into report.
func (s Session) Usage(ctx context.Context, q allocator.UsageRequest, report any) error {
	query := url.Values{"since": {q.Since.Format(time.RFC3339)}, "step": {q.Step.String()}}
	if !q.Until.IsZero() {
		query.Set("until", q.Until.Format(time.RFC3339))
	}
	return s.client.Get(ctx, "/v1/usage?"+query.Encode(), report)
}
