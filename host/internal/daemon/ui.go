package daemon

import (
	"github.com/mezzo-cluster/mezzo/host/internal/api/masterapi"
	"github.com/mezzo-cluster/mezzo/host/internal/api/web"
)

func (m *masterDaemon) newUI() *web.UI {
	return web.New(web.Config{
		Feed: &m.feed, Leadership: m, Control: m.control, Audit: m.audit, Realm: masterapi.RealmRead, Cluster: m.conf.Cluster,
		Problems: problems(m.plugins), Masters: m.httpAddresses, Agent: m.proxy.Do,
	})
}

// httpAddresses returns the addresses of all masters.
func (m *masterDaemon) httpAddresses() (all []string) {
	for _, member := range m.store.Addresses() {
		all = append(all, member.HTTP)
	}
	return all
}
