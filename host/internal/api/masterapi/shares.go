package masterapi

import (
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/api/view"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
)

// Reporter is the part of the allocator that /shares and /usage need.
type Reporter interface {
	Name() string
	Shares(ctx context.Context) ([]allocator.Share, error)
	Usage(ctx context.Context, r allocator.UsageRequest) (allocator.Usage, error)
}

// Shares responds with the roles' shares and their waiting frameworks. It omits roles and frameworks that the caller may not see.
func Shares(w http.ResponseWriter, r *http.Request, v *view.Viewer, from Reporter) error {
	ctx := r.Context()
	all, err := from.Shares(ctx)
	if err != nil {
		return reportError(err, "the allocator doesn't report shares")
	}
	shares, names := []allocator.Share{}, map[string]string{}
	for _, s := range all {
		if v.Role(ctx, s.Role) {
			s.Waiters = slices.DeleteFunc(s.Waiters, func(w allocator.Waiter) bool { return !v.Framework(ctx, w.Framework) })
			for _, w := range s.Waiters {
				names[w.Framework] = v.State.Framework(w.Framework).Name
			}
			shares = append(shares, s)
		}
	}
	return writeReport(w, v, map[string]any{"allocator": from.Name(), "roles": shares, "frameworks": names})
}

// Usage responds with what frameworks have used in the roles that the caller may see.
func Usage(w http.ResponseWriter, r *http.Request, v *view.Viewer, from Reporter) error {
	request, err := usageRequest(r.URL.Query(), time.Now())
	if err != nil {
		return err
	}
	usage, err := from.Usage(r.Context(), request)
	if err != nil {
		return reportError(err, "the allocator doesn't record usage; docs/usage.md says how to turn that on")
	}
	usage.Records = visibleUsage(r.Context(), v, usage.Records)
	return writeReport(w, v, usage)
}

// hidden replaces the names of principals and frameworks that a caller may not see.
const hidden = "(hidden)"

// visibleUsage returns the records of the roles that the caller may see. Frameworks that the caller may not see are
// merged into one record per role and period, so that every caller gets the same total for a role.
func visibleUsage(ctx context.Context, v *view.Viewer, all []allocator.UsageRecord) []allocator.UsageRecord {
	type framework struct{ name, principal, role string }
	type period struct {
		role       string
		start, end int64
	}
	records, seen, sums := []allocator.UsageRecord{}, map[framework]bool{}, map[period]map[string]float64{}
	for _, r := range all {
		if !v.Role(ctx, r.Role) {
			continue
		}
		f := framework{r.Framework, r.Principal, r.Role}
		if _, decided := seen[f]; !decided {
			seen[f] = v.PastFramework(ctx, f.name, f.principal, f.role)
		}
		if seen[f] {
			records = append(records, r)
			continue
		}
		p := period{r.Role, r.Start.UnixNano(), r.End.UnixNano()}
		if sums[p] == nil {
			sums[p] = map[string]float64{}
			records = append(records, allocator.UsageRecord{Start: r.Start, End: r.End, Role: r.Role, Principal: hidden, Framework: hidden, Hours: sums[p]})
		}
		for name, hours := range r.Hours {
			sums[p][name] += hours
		}
	}
	return records
}

// usageRequest parses the query of /usage. By default, the request covers all recorded usage as a single period.
func usageRequest(query url.Values, now time.Time) (r allocator.UsageRequest, err error) {
	if r.Since, err = timeParameter(query, "since", time.Time{}); err != nil {
		return r, err
	}
	if r.Until, err = timeParameter(query, "until", now); err != nil {
		return r, err
	}
	if !r.Since.Before(r.Until) {
		return r, endpoint.Errorf(http.StatusBadRequest, "since must be before until, which is now by default")
	}
	if text := query.Get("step"); text != "" {
		if r.Step, err = time.ParseDuration(text); err != nil || r.Step < 0 {
			return r, endpoint.Errorf(http.StatusBadRequest, "step must be a duration such as 24h, not %.40q", text)
		}
	}
	return r, nil
}

func timeParameter(query url.Values, name string, otherwise time.Time) (time.Time, error) {
	text := query.Get(name)
	if text == "" {
		return otherwise, nil
	}
	t, err := time.Parse(time.RFC3339, text)
	if err != nil {
		return t, endpoint.Errorf(http.StatusBadRequest, "%s must be a time such as 2006-01-02T15:04:05Z, not %.40q", name, text)
	}
	return t, nil
}

// reportError converts the allocator's error to a response. The last argument is the message for an unimplemented call.
func reportError(err error, unable string) error {
	switch sdk.CodeOf(err) {
	case sdk.Unimplemented:
		return endpoint.Errorf(http.StatusNotImplemented, "%s", unable)
	case sdk.InvalidArgument:
		return endpoint.Errorf(http.StatusBadRequest, "%v", err)
	default:
		return endpoint.Unavailable(time.Second, "%v", err)
	}
}

func writeReport(w http.ResponseWriter, v *view.Viewer, report any) error {
	if err := v.Err(); err != nil {
		return endpoint.AccessError(err)
	}
	w.Header().Set("Content-Type", "application/json")
	return json.NewEncoder(w).Encode(report)
}
