package daemon

import (
	"context"
	"net/http"

	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/host/internal/auth/join"
	"github.com/mezzo-cluster/mezzo/host/internal/link/transport"
)

// joinRoutes returns the routes that a machine calls to join with a token. There are none unless join_key_file is set.
func (m *masterDaemon) joinRoutes() []endpoint.Route {
	if m.joined == nil {
		return nil
	}
	serve := func(w http.ResponseWriter, r *http.Request, _ auth.Principal) error {
		return m.joined.Serve(w, r, m.audit)
	}
	return append(m.enrollmentRoutes(), endpoint.Route{Path: join.Path, Exact: true, Methods: []string{http.MethodPost}, Handler: serve})
}

// join gets and renews the certificate of an agent that has a join token. It returns errStopped if ctx ends first.
func (a *agentDaemon) join(ctx context.Context) error {
	if !a.conf.TLS.Joined() {
		return nil
	}
	joiner := transport.Joiner(a.conf, nil)
	joiner.Current = a.masters
	joiner.Refused = func() bool { return a.refused.Swap(false) }
	err := joiner.Start(ctx, a.Log)
	if err != nil && ctx.Err() != nil {
		return errStopped
	}
	return err
}
