package view

import (
	"context"

	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/host/internal/master"
	"github.com/mezzo-cluster/mezzo/internal/conversion"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
	operator "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/master"
	"github.com/mezzo-cluster/mezzo/sdk/resource/wire"
)

// providersOf returns the resource providers of an agent that the caller may see.
func (v *Viewer) providersOf(ctx context.Context, a *master.Agent) (all []*operator.Response_GetAgents_Agent_ResourceProvider) {
	for _, info := range a.Providers {
		if v.providers == nil && v.err == nil {
			v.providers, v.err = v.control.View(ctx, v.who, authorizer.ViewResourceProvider)
		}
		if v.err != nil {
			return nil
		}
		if v.providers.Allows(ctx, auth.Provider{Info: info}) {
			all = append(all, &operator.Response_GetAgents_Agent_ResourceProvider{
				ResourceProviderInfo: info, TotalResources: wire.ToMesos(v.Resources(ctx, conversion.OfProvider(a.Total, info.GetId().GetValue())), both),
			})
		}
		v.err = v.providers.Err()
	}
	return all
}
