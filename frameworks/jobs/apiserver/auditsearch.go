package apiserver

import (
	"net/http"

	"github.com/mezzo-cluster/mezzo/internal/server/audit"
	"github.com/mezzo-cluster/mezzo/internal/server/rest"
)

// searchAudit searches the local audit records. Each scheduler keeps its own records, so don't forward the request to the leader.
func (s *Server) searchAudit(w http.ResponseWriter, r *http.Request) error {
	params := r.URL.Query()
	params.Del("team") // clients add this parameter to all requests
	query, err := audit.ParseQuery(params)
	if err != nil {
		return rest.NewError(http.StatusBadRequest, err.Error())
	}
	result, err := s.Audit.Search(r.Context(), query)
	return rest.Reply(w, result, err)
}
