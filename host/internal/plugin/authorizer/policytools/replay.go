package policytools

import (
	"context"
	"fmt"
	"slices"

	"github.com/mezzo-cluster/mezzo/host/internal/plugin/authorizer"
	contract "github.com/mezzo-cluster/mezzo/sdk/authorizer"
	"github.com/mezzo-cluster/mezzo/sdk/proto/convert/authorizerconv"
	authorizerv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/authorizer/v1"
)

var _ contract.Replayer = (*Tools)(nil)

// Replay reports how a different set of policies would change logged decisions. The report has a Difference for each log entry.
func (t *Tools) Replay(ctx context.Context, r contract.ReplayRequest) (contract.ReplayReport, error) {
	if service := authorizerv1.ReplayService_ServiceDesc.ServiceName; authorizer.Lacks(t.plugin, service) {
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
	return report, authorizer.CheckRevision(t.plugin, report.Revision)
}
