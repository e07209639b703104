package agentapi

import (
	"context"
	"errors"
	"net/http"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/record"
	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/internal/conversion"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/agent"
)

// operations answers GET_OPERATIONS with those whose end isn't acknowledged. As in Mesos, the caller must be allowed to see
// the roles of their resources.
func (e *Endpoints) operations(w http.ResponseWriter, r *http.Request, who auth.Principal, _ *agent.Call, media endpoint.Media) error {
	ctx := r.Context()
	v, done, err := e.viewer(ctx, who)
	if err != nil {
		return err
	}
	defer done()
	roles, err := e.Control.View(ctx, who, authorizer.ViewRole)
	if err != nil {
		return endpoint.AccessError(err)
	}
	each := func(yield func(proto.Message) bool) {
		for o := range v.state.Operations() {
			if !v.owner(ctx, o) {
				continue
			}
			if m := operationMessage(o, v.state.AgentID); seesRoles(ctx, roles, m.GetInfo()) && !yield(m) {
				return
			}
		}
	}
	part := endpoint.Part{Name: "get_operations", Lists: []endpoint.List{{Name: "operations", Each: each, OmitEmpty: true}}}
	return endpoint.Large(w, r, media, &agent.Response{Type: agent.Response_GET_OPERATIONS.Enum()}, part, func() error {
		return errors.Join(v.Err(), roles.Err())
	})
}

// owner reports whether the caller may see an operation's framework. Of one without tasks here, the agent knows little.
// The ID alone isn't enough, because another principal may have reused it.
func (v *viewer) owner(ctx context.Context, o *record.Operation) bool {
	if f := v.state.Framework(o.Framework); f != nil && f.Principal == o.Principal {
		return v.framework(ctx, f) != nil
	}
	return v.frameworks.Allows(ctx, &auth.Framework{ID: o.Framework, Principal: o.Principal})
}

func seesRoles(ctx context.Context, roles *auth.View, info *mesos.Offer_Operation) bool {
	c, err := conversion.Of(info)
	if err != nil {
		return false
	}
	for _, r := range slices.AppendSeq(slices.Collect(c.From.All()), c.To.All()) {
		for _, reservation := range r.Reservations {
			if !roles.Allows(ctx, &auth.Role{Name: reservation.Role}) {
				return false
			}
		}
	}
	return true
}

func operationMessage(o *record.Operation, agent string) *mesos.Operation {
	info, on := &mesos.Offer_Operation{}, &mesos.AgentID{Value: &agent}
	_ = proto.Unmarshal(o.Info, info) // the agent has carried it out
	status := &mesos.OperationStatus{
		OperationId: info.GetId(), AgentId: on,
		State: mesos.OperationState(o.State).Enum(), //nolint:gosec // states are small numbers
	}
	if len(o.Status) > 0 {
		status.Uuid = &mesos.UUID{Value: o.Status}
	}
	if c, _ := conversion.Of(info); c.Provider() != "" {
		var made mesos.Offer_Operation_Reserve
		_ = proto.Unmarshal(o.Converted, &made) // the agent has encoded it
		status.ResourceProviderId, status.ConvertedResources = &mesos.ResourceProviderID{Value: new(c.Provider())}, made.GetResources()
	}
	if o.Message != "" {
		status.Message = &o.Message
	}
	return &mesos.Operation{
		FrameworkId: &mesos.FrameworkID{Value: &o.Framework}, AgentId: on, Info: info, Uuid: &mesos.UUID{Value: o.UUID},
		LatestStatus: status, Statuses: []*mesos.OperationStatus{status},
	}
}
