package authorizer

import (
	"context"
	"fmt"
	"slices"

	"github.com/mezzo-cluster/mezzo/host/internal/plugin"
	"github.com/mezzo-cluster/mezzo/internal/encoding/display"
	contract "github.com/mezzo-cluster/mezzo/sdk/authorizer"
	"github.com/mezzo-cluster/mezzo/sdk/proto/convert/authorizerconv"
	authorizerv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/authorizer/v1"
)

var (
	_ contract.Replayer = (*Tools)(nil)
	_ contract.Shadower = (*Authorizer)(nil)
)

// Replay says how other policies would change logged decisions. The report has a Difference for each entry.
func (t *Tools) Replay(ctx context.Context, r contract.ReplayRequest) (contract.ReplayReport, error) {
	if service := authorizerv1.ReplayService_ServiceDesc.ServiceName; lacks(t.plugin, service) {
		return contract.ReplayReport{}, fmt.Errorf("%s can't replay decisions: it doesn't have %s", t.plugin, service)
	}
	response, err := authorizerv1.NewReplayServiceClient(t.plugin.Conn()).Replay(ctx, authorizerconv.ReplayRequestToProto(r))
	if err != nil {
		return contract.ReplayReport{}, t.plugin.Wrap(err)
	}
	report := authorizerconv.ReplayReportFromProto(response.GetReport())
	if len(report.Differences) != len(r.Entries) {
		return contract.ReplayReport{}, t.plugin.Bug("%d differences for %d entries", len(report.Differences), len(r.Entries))
	}
	for _, d := range report.Differences {
		if !slices.Contains([]string{"", contract.NewlyDenied, contract.NewlyAllowed, contract.Uncertain, contract.Broken}, d.Change) {
			return contract.ReplayReport{}, t.plugin.Bug("a difference has the unknown change %.40q", d.Change)
		}
	}
	return report, checkRevision(t.plugin, report.Revision)
}

// Shadow returns where the shadow policies differ. The report is empty if the plugin has none.
func (a *Authorizer) Shadow(ctx context.Context, _ contract.ShadowRequest) (contract.ShadowReport, error) {
	if lacks(a.plugin, authorizerv1.ShadowService_ServiceDesc.ServiceName) {
		return contract.ShadowReport{}, nil
	}
	response, err := authorizerv1.NewShadowServiceClient(a.plugin.Conn()).Shadow(ctx, &authorizerv1.ShadowRequest{})
	if err != nil {
		return contract.ShadowReport{}, a.plugin.Wrap(err)
	}
	report := authorizerconv.ShadowReportFromProto(response.GetReport())
	report.Problem = display.Excerpt(report.Problem, maxProblem)
	return report, nil
}

func lacks(p *plugin.Plugin, service string) bool {
	d := p.Description()
	return d != nil && !slices.Contains(d.Services, service)
}
