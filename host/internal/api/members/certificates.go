package members

import (
	"cmp"
	"context"
	"maps"
	"net/http"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/api/masterapi"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// CertificatesPath is the endpoint that lists the agents that hold certificates; see Holder.
const CertificatesPath = "/agent-certificates"

// Holder is an agent that has registered with a certificate.
type Holder struct {
	ID string `json:"id"`
	// Certificate is the name in the certificate, by which it can be revoked.
	Certificate string `json:"certificate"`
	Hostname    string `json:"hostname,omitempty"`
	// Address is empty unless the agent is registered.
	Address string `json:"address,omitempty"`
}

// CertificatesRoute returns the endpoint at CertificatesPath.
func (a *API) CertificatesRoute() endpoint.Route {
	return endpoint.Route{
		Path: CertificatesPath, Exact: true, Methods: []string{http.MethodGet}, Realm: masterapi.RealmRead,
		Handler: endpoint.LeaderOnly(a, a.read(CertificatesPath, a.holders)),
	}
}

func (a *API) holders(context.Context, auth.Principal) (any, error) {
	published, _ := a.Leading()
	state, err := a.Store.State()
	if published == nil || err != nil {
		return nil, ErrNotLeading
	}
	all := []Holder{}
	for _, id := range slices.Sorted(maps.Keys(state.Certificates)) {
		info := &mesos.AgentInfo{}
		_ = proto.Unmarshal(state.Agents[id].Info, info) // on error, list the agent anyway
		h := Holder{ID: id, Certificate: state.Certificates[id], Hostname: cmp.Or(info.GetHostname(), state.Hostnames[id])}
		if registered := published.Agent(id); registered != nil {
			h.Address = registered.HTTPAddress
		}
		all = append(all, h)
	}
	return all, nil
}
