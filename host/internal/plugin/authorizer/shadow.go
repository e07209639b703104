package authorizer

import (
	"context"
	"slices"

	"github.com/mezzo-cluster/mezzo/host/internal/plugin"
	"github.com/mezzo-cluster/mezzo/internal/encoding/display"
	contract "github.com/mezzo-cluster/mezzo/sdk/authorizer"
	"github.com/mezzo-cluster/mezzo/sdk/proto/convert/authorizerconv"
	authorizerv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/authorizer/v1"
)

var _ contract.Shadower = (*Authorizer)(nil)

// Shadow reports the decisions on which the shadow policies disagree with the active ones. Without shadow policies, the report is empty.
func (a *Authorizer) Shadow(ctx context.Context, _ contract.ShadowRequest) (contract.ShadowReport, error) {
	if Lacks(a.plugin, authorizerv1.ShadowService_ServiceDesc.ServiceName) {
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

// Lacks reports whether a plugin is known not to have an optional service.
func Lacks(p *plugin.Plugin, service string) bool {
	d := p.Description()
	return d != nil && !slices.Contains(d.Services, service)
}
