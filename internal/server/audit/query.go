package audit

import (
	"errors"
	"fmt"
	"net/url"
	"strconv"
	"strings"
	"time"
)

// The HTTP paths for searching a master's and a scheduler's audit records.
const (
	MasterPath    = "/audit"
	SchedulerPath = "/v1/audit"
)

// The default and the maximum number of records that a search returns.
const (
	DefaultLimit = 100
	MaxLimit     = 10_000
)

// Query selects records. An empty field matches every record.
type Query struct {
	// Principal must match exactly, Object can match a substring, and Action ignores case.
	Principal, Object, Action string
	// Denied selects only refusals.
	Denied bool
	// Since is inclusive, and Until is exclusive.
	Since, Until time.Time
	// Limit is how many of the latest matches to return.
	Limit int
}

// ParseQuery reads the parameters of a search.
func ParseQuery(params url.Values) (Query, error) {
	q := Query{Limit: DefaultLimit}
	for name := range params {
		if err := q.set(name, params.Get(name)); err != nil {
			return q, fmt.Errorf("invalid parameter %.40q: %w", name, err)
		}
	}
	if q.Limit < 1 || q.Limit > MaxLimit {
		return q, fmt.Errorf("the limit must be from 1 to %d", MaxLimit)
	}
	return q, nil
}

func (q *Query) set(name, value string) (err error) {
	switch name {
	case "principal":
		q.Principal = value
	case "object":
		q.Object = value
	case "action":
		q.Action = value
	case "denied":
		q.Denied, err = strconv.ParseBool(value)
	case "since":
		q.Since, err = time.Parse(time.RFC3339, value)
	case "until":
		q.Until, err = time.Parse(time.RFC3339, value)
	case "limit":
		q.Limit, err = strconv.Atoi(value)
	default:
		err = errors.New("use principal, object, action, denied, since, until or limit")
	}
	return err
}

func (q *Query) matches(r *Record) bool {
	return (q.Principal == "" || r.Principal == q.Principal) &&
		(q.Action == "" || strings.EqualFold(r.Action, q.Action)) &&
		(!q.Denied || r.Decision == Denied) &&
		strings.Contains(r.Object, q.Object) &&
		!r.Time.Before(q.Since) && (q.Until.IsZero() || r.Time.Before(q.Until))
}
