package transport

import (
	"slices"

	"github.com/mezzo-cluster/mezzo/sdk/document"
)

// MastersKey names the shared document that holds the masters' addresses. Agents keep it on disk, so they find their
// cluster even if all masters in their configuration have been replaced.
var MastersKey = document.MasterAddresses()

// Masters has the addresses of a cluster's current masters.
type Masters struct {
	// HTTP has the addresses of the masters' APIs. Agents has the addresses of their listeners for agents.
	HTTP   []string `json:"http"`
	Agents []string `json:"agents"`
}

// Before returns the addresses in m.HTTP, followed by any configured addresses that m.HTTP lacks.
func (m Masters) Before(configured []string) []string {
	others := slices.DeleteFunc(slices.Clone(configured), func(address string) bool { return slices.Contains(m.HTTP, address) })
	return slices.Concat(m.HTTP, others)
}

// learn updates the addresses that the agent connects to, if the list in the shared document has changed.
func (f *Finder) learn() {
	if f.Learned == nil {
		return
	}
	if current := f.Learned().Agents; !slices.Equal(current, f.learned) {
		f.learned, f.listeners = current, current
	}
}
