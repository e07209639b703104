package plugin

import (
	"context"

	contract "github.com/mezzo-cluster/mezzo/sdk/oversubscription"
	"github.com/mezzo-cluster/mezzo/sdk/proto/convert/oversubscriptionconv"
	oversubscriptionv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/oversubscription/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// Estimate returns a plugin's estimate and the revocable resources in it. Both are empty if the plugin is down, or if any part of
// its answer is invalid.
func Estimate(ctx context.Context, p *Plugin, r contract.EstimateRequest) (contract.Estimate, resource.Resources, error) {
	response, err := oversubscriptionv1.NewOversubscriptionServiceClient(p.Conn()).Estimate(ctx, oversubscriptionconv.EstimateRequestToProto(r))
	e := oversubscriptionconv.EstimateFromProto(response.GetEstimate())
	revocable, invalid := e.Check(r)
	if err := p.Check(err, invalid); err != nil {
		return contract.Estimate{}, resource.Resources{}, err
	}
	return e, revocable, nil
}
