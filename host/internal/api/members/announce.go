package members

import (
	"fmt"
	"net/http"

	"github.com/mezzo-cluster/mezzo/host/internal/config"
	"github.com/mezzo-cluster/mezzo/host/internal/master/registry"
)

// NotMember returns the advice for a master that belongs to no cluster.
func NotMember(c *config.Master) string {
	if c.TLS.Renews() { // an existing cluster issued this master's certificate
		return fmt.Sprintf("this master is waiting to be added to its cluster: `mezzo cluster join` does that for a new machine; after a restore, "+
			"run `mezzo master join %s` on the restored master's machine", c.RaftAddress())
	}
	return fmt.Sprintf("this master belongs to no cluster: add it with `mezzo master join %s`, or stop it and create one with `mezzo master init`", c.RaftAddress())
}

// Problems returns a message if this master isn't a cluster member, knows of no leader, or has a different region than the leader.
func (a *API) Problems() []string {
	if !a.Store.IsMember() {
		return []string{NotMember(a.Conf)}
	}
	if _, known := a.Store.Leader(); !known && a.Conf.RaftListen != "" {
		return []string{"no leader is elected; see `mezzo master list`"}
	}
	if leader, known := a.Store.Leader(); known && leader.HTTP != a.Advertised && leader.Region != a.Conf.Region {
		return []string{fmt.Sprintf("this master has the region %q, but the leader has %q; all masters need the same", a.Conf.Region, leader.Region)}
	}
	return nil
}

// mastersHeader lists all masters' addresses, if there are several, so that clients can find the next leader.
const mastersHeader = "Mezzo-Masters"

// Announce sets the given header to all masters' addresses, if there are several masters. The callback picks each master's address.
func (a *API) Announce(w http.ResponseWriter, header string, address func(registry.Member) string) {
	var all []string
	for _, member := range a.Store.Addresses() {
		all = append(all, address(member))
	}
	if len(all) > 1 {
		w.Header()[header] = all
	}
}

// Announcing adds mastersHeader to all responses.
func (a *API) Announcing(next http.Handler) http.Handler {
	if a.Conf.RaftListen == "" {
		return next
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		a.Announce(w, mastersHeader, func(member registry.Member) string { return member.HTTP })
		next.ServeHTTP(w, r)
	})
}

// HTTPAddresses returns the addresses of all masters.
func (a *API) HTTPAddresses() (all []string) {
	for _, member := range a.Store.Addresses() {
		all = append(all, member.HTTP)
	}
	return all
}
