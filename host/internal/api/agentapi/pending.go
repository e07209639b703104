package agentapi

import (
	"net/http"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/api/document"
	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
)

// pending answers /containerizer/debug: what containers are waiting for, such as an isolator that doesn't answer.
func (e *Endpoints) pending(w http.ResponseWriter, r *http.Request, who auth.Principal) error {
	if err := e.Control.CheckRead(r.Context(), who, "/containerizer/debug"); err != nil {
		return endpoint.AccessError(err)
	}
	_, ids, err := e.visible(r.Context(), who, selection{})
	if err != nil {
		return err
	}
	var all map[string]containerizer.Status
	err = askPlugins(r.Context(), func() (err error) {
		all, err = e.Agent.Status(r.Context(), ids)
		return err
	})
	if err != nil {
		return err
	}
	return endpoint.Document(w, r, func(doc *document.Writer) {
		doc.Begin("")
		doc.BeginList("pending")
		for _, id := range ids {
			s := all[id]
			if s.Message == "" {
				continue
			}
			doc.Begin("")
			doc.Str("operation", operation(!s.Started.IsZero()))
			doc.Str("component", s.Message)
			doc.Begin("args")
			doc.Str("containerId", id)
			doc.End()
			doc.End()
		}
		doc.EndList()
		doc.End()
	})
}

func operation(started bool) string {
	if started {
		return "destroy"
	}
	return "launch"
}
