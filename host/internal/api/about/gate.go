package about

import (
	"context"
	"strings"

	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/internal/server/measure"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// gateMetrics returns the gate's metrics. As in /metrics/snapshot, a principal's name appears only if it's the caller's
// own, or if the caller may see one of that principal's frameworks. A caller who may see all frameworks gets all names.
func (d *Daemon) gateMetrics(ctx context.Context, who auth.Principal) measure.Gate {
	all, known := false, map[string]bool{who.Name: true}
	if view, err := d.Control.View(ctx, who, authorizer.ViewFramework); err == nil { // metrics must survive an authorizer outage
		if all = view.All(); !all && d.Principals != nil {
			for name := range d.Principals(ctx, view) {
				known[name] = true
			}
		}
	}
	return measure.Gate{Stats: d.Gate.Stats(), Named: func(name string) bool {
		owner, _, _ := strings.Cut(name, " (") // strip the suffix that endpoint.Route.Apart adds, such as " (explain)"
		return all || known[name] || known[owner]
	}}
}
