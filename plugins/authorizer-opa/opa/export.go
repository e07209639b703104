package opa

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/open-policy-agent/opa/v1/ast"
	"github.com/open-policy-agent/opa/v1/rego"

	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// An export is a special case of stop_job, so policies that don't name export_volume decide it as they decide stop_job.

// unnamedAction is an action that no rule names. A rule that matches it too is a catch-all, and wasn't written for exports.
const unnamedAction authorizer.Action = "unknown_volume"

// errExport means that no filter can be built, because the decision combines several evaluations.
var errExport = errors.New("an export is also decided by the rules for stop_job")

// decideExport applies the rules for stop_job, and adds those that name export_volume.
func (p *policy) decideExport(
	ctx context.Context, subject *ast.Term, o authorizer.Object, opts ...rego.EvalOption,
) (authorizer.Decision, error) {
	fields := map[string]any{"operation": string(authorizer.ExportVolume)}
	maps.Copy(fields, o.Fields)
	o.Fields = fields
	stop, errStop := p.evaluate(ctx, subject, authorizer.StopJob, o, opts...)
	named, errNamed := p.evaluate(ctx, subject, authorizer.ExportVolume, o, opts...)
	unnamed, errUnnamed := p.evaluate(ctx, subject, unnamedAction, o, opts...)
	if err := errors.Join(errStop, errNamed, errUnnamed); err != nil {
		return authorizer.Decision{}, err
	}
	if named.allow && !unnamed.allow {
		stop.allow, stop.reason = true, named.reason
	}
	denials := slices.DeleteFunc(named.deny, func(reason string) bool {
		return slices.ContainsFunc(unnamed.deny, func(general string) bool { // a reason may include the action's name
			return strings.ReplaceAll(general, string(unnamedAction), string(authorizer.ExportVolume)) == reason
		})
	})
	if len(denials) > 0 {
		return authorizer.Decision{Reason: strings.Join(denials, "; ")}, nil
	}
	return p.conclude(ctx, subject, authorizer.StopJob, o, stop), nil
}
