package access

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"

	"github.com/mezzo-cluster/mezzo/internal/server/audit"
	"github.com/mezzo-cluster/mezzo/internal/server/remoteauth"
	"github.com/mezzo-cluster/mezzo/internal/server/rest"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

type verdict struct {
	allowed bool
	// reason is empty if no rule gives a reason, or if the caller is denied for lack of rights in the team (see Standing).
	reason string
	// revision is the revision of the policies. It's empty if there are no policies.
	revision string
}

// conclude combines the policies' decision with the caller's rights in the team (see Standing).
func conclude(a remoteauth.Answer, d remoteauth.Decision, action authorizer.Action, o object) verdict {
	if !a.GovernsJobs && !o.standing().allows(action, o) {
		return verdict{revision: a.Revision}
	}
	return verdict{d.Allowed, d.Reason, a.Revision}
}

func (p *Policies) decide(ctx context.Context, c Caller, action authorizer.Action, objects []object) (all []verdict, _ error) {
	for len(all) < len(objects) {
		batch, err := nextBatch(objects[len(all):])
		if err != nil {
			return nil, err
		}
		answer, err := p.ask(ctx, c, remoteauth.Question{Action: action, Objects: batch})
		if err != nil {
			return nil, err
		}
		for _, d := range answer.Decisions {
			o := objects[len(all)]
			if !answer.GovernsJobs && c.lacksSharedRight(action, o.standing(), answer.Revision != "") {
				d = remoteauth.Decision{Reason: adminsOnly}
			}
			all = append(all, conclude(answer, d, action, o))
		}
	}
	return all, nil
}

// nextBatch returns the fields of as many objects as fit in one authorization request. It always includes the first object.
func nextBatch(objects []object) (batch []map[string]any, _ error) {
	size := 0
	for _, o := range objects[:min(len(objects), remoteauth.MaxObjects)] {
		fields := fieldsOf(o)
		text, err := json.Marshal(fields)
		if err != nil {
			return nil, fmt.Errorf("describe a job for the policies: %w", err)
		}
		if size += len(text); size > remoteauth.MaxQuestion/4 && len(batch) > 0 {
			break
		}
		batch = append(batch, fields)
	}
	return batch, nil
}

// filter is like decide, but it evaluates the predicate a.Filter locally instead of asking the master. To get an Answer
// with a filter, first ask a question that has no objects. If a.Filter is nil, filter falls back to decide.
func (p *Policies) filter(ctx context.Context, c Caller, action authorizer.Action, a remoteauth.Answer, objects []object) ([]verdict, error) {
	if a.Filter == nil {
		return p.decide(ctx, c, action, objects)
	}
	all := make([]verdict, len(objects))
	for n, o := range objects {
		all[n] = conclude(a, remoteauth.Decision{Allowed: a.Filter.Eval(o)}, action, o)
	}
	return all, nil
}

// SeesWhole reports, for each team, whether the caller may view the team's jobs no matter what the jobs are named.
func (p *Policies) SeesWhole(ctx context.Context, c Caller, teams []*Team) ([]bool, error) {
	answer, err := p.ask(ctx, c, remoteauth.Question{Action: authorizer.ViewJob})
	if err != nil {
		return nil, err
	}
	objects := make([]object, len(teams))
	for n, t := range teams {
		objects[n] = t.named("")
	}
	verdicts, err := p.filter(ctx, c, authorizer.ViewJob, answer, objects)
	return areAllowed(verdicts), err
}

// The values of the "part" field in the policies' input.
const (
	Audit    = "audit"
	Backup   = "backup"
	Launches = "launches"
	Members  = "members"
	Metrics  = "metrics"
	Rotate   = "rotate"
)

// ShowsMetrics reports for each of a caller's teams whether the caller may read its metrics.
func (p *Policies) ShowsMetrics(ctx context.Context, c Caller, teams []*Team) ([]bool, error) {
	objects := make([]object, len(teams))
	for n, t := range teams {
		objects[n] = t.plain(map[string]any{"part": Metrics})
	}
	verdicts, err := p.decide(ctx, c, authorizer.ViewScheduler, objects)
	return areAllowed(verdicts), err
}

func areAllowed(verdicts []verdict) []bool {
	allowed := make([]bool, len(verdicts))
	for n, v := range verdicts {
		allowed[n] = v.allowed
	}
	return allowed
}

// Permit is the decision about a request that concerns all teams.
type Permit struct {
	verdict

	part string
}

// ForScheduler decides whether a caller may access a part of the scheduler, such as Metrics.
func (p *Policies) ForScheduler(ctx context.Context, c Caller, membership, part string) (Permit, error) {
	action := authorizer.ViewScheduler
	if part == Backup || part == Audit || part == Launches || part == Rotate { // these contain every team's private data
		action = authorizer.ManageScheduler
	}
	o := plainObject{authorizer.FieldsOf(present(map[string]any{"part": part, "membership": membership})), Standing{Membership: membership}}
	verdicts, err := p.decide(ctx, c, action, []object{o})
	if err != nil {
		return Permit{}, err
	}
	return Permit{verdicts[0], part}, nil
}

// Allowed reports whether the request may proceed.
func (p Permit) Allowed() bool { return p.allowed }

// Refuse writes the denial to the audit log, and returns a 403 error. The advice text tells the caller who may make the request.
func (p Permit) Refuse(ctx context.Context, advice string) error {
	if p.reason != "" {
		advice += ", unless the policies say otherwise: " + p.reason
	}
	p.record(ctx, advice)
	return rest.NewError(http.StatusForbidden, advice)
}

// Record writes the audit record of a request that is allowed.
func (p Permit) Record(ctx context.Context) { p.record(ctx, "") }

func (p Permit) record(ctx context.Context, denied string) {
	e := audit.Entry{Action: "VIEW_SCHEDULER", Object: p.part, Denied: denied, Revision: p.revision}
	switch p.part {
	case Backup:
		e.Action, e.Object = "BACKUP", "all teams"
	case Launches:
		e.Action, e.Object = "LIST_LAUNCHES", "all teams"
	case Rotate:
		e.Action, e.Object = "ROTATE_KEYS", "all teams"
	case Audit:
		e.Action, e.Object = "SEARCH_AUDIT", "all teams"
	}
	rest.Record(ctx, e)
}
