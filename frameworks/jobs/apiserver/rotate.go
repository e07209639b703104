package apiserver

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/access"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team/group"
	"github.com/mezzo-cluster/mezzo/internal/server/rest"
)

// rotate does the schedulers' part of `mezzo cluster rotate`.
func (s *Server) rotate(w http.ResponseWriter, r *http.Request) error {
	if s.lacksTeams() {
		return errNoTeams
	}
	permit, _ := r.Context().Value(permitKey{}).(access.Permit)
	permit.Record(r.Context())
	compromise := ""
	if r.URL.Query().Has("compromised") {
		compromise = time.Now().UTC().Format(time.RFC3339)
	}
	all := group.Holdings{Holders: map[string]group.Holder{}, Secrets: map[string][]string{}}
	for _, t := range s.Roster().Teams {
		if err := t.Rotate(r.Context(), r.URL.Query().Get("restart"), compromise); err != nil {
			return fmt.Errorf("team %s: %w", t.Name, err)
		}
		maps.Copy(all.Holders, t.Holders())
		if secrets := t.State().Secrets; len(secrets) > 0 {
			all.Secrets[t.Name] = slices.Sorted(maps.Keys(secrets))
		}
	}
	return rest.Reply(w, all, nil)
}
