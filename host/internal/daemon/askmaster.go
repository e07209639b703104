package daemon

import (
	"net/http"

	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/host/internal/link/transport"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

// askingMasters implements an agent's `authentication "master"` block. Before each request, it updates its list of
// masters with any that the agent has discovered since startup.
type askingMasters struct {
	auth.AskMaster

	client  *leader.Client
	masters func() []string
}

func (a *agentDaemon) askMaster() (auth.Authenticator, error) {
	find, err := transport.NewFinder(a.conf, a.Log)
	if err != nil {
		return nil, err
	}
	client, err := find.Client(a.masters())
	return askingMasters{auth.NewAskMaster(client, a.gate), client, a.masters}, err
}

// Authenticate implements auth.Authenticator.
func (a askingMasters) Authenticate(r *http.Request) (auth.Principal, error) {
	a.client.Learn(a.masters())
	return a.AskMaster.Authenticate(r)
}
