package masterapi

import (
	"context"
	"fmt"
	"net/http"
	"net/url"

	"github.com/mezzo-cluster/mezzo/host/internal/api/document"
	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/api/view"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/host/internal/master"
	"github.com/mezzo-cluster/mezzo/host/internal/master/quota"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
	operator "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/master"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

func (e *Endpoints) weightCalls() []call {
	return []call{
		{kind: operator.Call_GET_WEIGHTS, path: "/weights", method: http.MethodGet, write: e.getWeights, document: writeWeights},
		{
			kind: operator.Call_UPDATE_WEIGHTS, needs: "update_weights", change: updateWeights,
			path: "/weights", method: http.MethodPut, body: "update_weights.weight_infos",
		},
	}
}

// getWeights leaves out get_weights if there are none, as Mesos does.
func (e *Endpoints) getWeights(w http.ResponseWriter, r *http.Request, who auth.Principal, c *operator.Call, media endpoint.Media) error {
	return e.look(r, who, func(v *view.Viewer) error {
		response := &operator.Response{Type: operator.Response_GET_WEIGHTS.Enum()}
		if all := v.Weights(r.Context()); len(all) > 0 {
			response.GetWeights = &operator.Response_GetWeights{WeightInfos: all}
		}
		if err := v.Err(); err != nil {
			return endpoint.AccessError(err)
		}
		return endpoint.Message(w, r, media, response)
	})
}

func writeWeights(ctx context.Context, doc *document.Writer, v *view.Viewer, _ url.Values) {
	doc.BeginList("")
	for _, w := range v.Weights(ctx) {
		doc.Proto("", w)
	}
	doc.EndList()
}

func updateWeights(_ *master.State, c *operator.Call) (*target, error) {
	const invalid = "Failed to validate update weights request JSON"
	infos := c.GetUpdateWeights().GetWeightInfos()
	if len(infos) > quota.MaxRoles {
		return nil, endpoint.BadRequest("%s: %d roles exceed the limit of %d", invalid, len(infos), quota.MaxRoles)
	}
	changes, texts := map[string]float64{}, map[string]string{}
	for _, w := range infos {
		if err := resource.ValidateRole(w.GetRole()); err != nil {
			return nil, endpoint.BadRequest("%s: Invalid role '%.255s': %v", invalid, w.GetRole(), err)
		}
		if err := quota.CheckWeight(w.GetWeight()); err != nil {
			return nil, endpoint.BadRequest("%s for role '%s': %v", invalid, w.GetRole(), err)
		}
		changes[w.GetRole()], texts[w.GetRole()] = w.GetWeight(), fmt.Sprint("weight ", w.GetWeight())
	}
	return rolesTarget(authorizer.UpdateWeight, texts, func(s *master.State) (master.ChangeRoles, error) {
		ev, err := s.ChangeWeights(changes)
		if err != nil {
			return ev, endpoint.BadRequest("%s: %v", invalid, err)
		}
		return ev, nil
	})
}
