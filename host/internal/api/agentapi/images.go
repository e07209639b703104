package agentapi

import (
	"errors"
	"net/http"

	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/agent"
)

// pruneImages removes unused images. The response is empty.
func (e *Endpoints) pruneImages(_ http.ResponseWriter, r *http.Request, who auth.Principal, call *agent.Call, _ endpoint.Media) error {
	revision, err := e.Control.Check(r.Context(), who, authorizer.PruneImages, auth.Cluster{})
	entry := auth.Entry{Principal: who, Address: r.RemoteAddr, Action: "PRUNE_IMAGES", Object: "images", Revision: revision}
	var denied *auth.DeniedError
	if errors.As(err, &denied) {
		entry.Denied = denied.Error()
	}
	if err == nil || denied != nil {
		e.About.Audit.Record(r.Context(), entry)
	}
	if err != nil {
		return endpoint.AccessError(err)
	}
	var keep []string
	for _, i := range call.GetPruneImages().GetExcludedImages() {
		keep = append(keep, i.GetDocker().GetName())
	}
	able, err := e.Agent.PruneImages(keep)
	if !able {
		return endpoint.Errorf(http.StatusNotImplemented, "This agent can't have images: that needs Linux, root and the linux launcher")
	}
	return err
}
