package masterapi

import (
	"context"
	"net/url"

	"github.com/mezzo-cluster/mezzo/host/internal/api/document"
	"github.com/mezzo-cluster/mezzo/host/internal/api/legacy"
	"github.com/mezzo-cluster/mezzo/host/internal/api/view"
)

// writeRoles writes /roles.
func writeRoles(ctx context.Context, doc *document.Writer, v *view.Viewer, params url.Values) {
	doc.Begin("")
	doc.BeginList("roles")
	for r := range v.Roles(ctx) {
		doc.Begin("")
		doc.Str("name", r.Name)
		doc.Num("weight", r.Weight)
		doc.Begin("quota")
		doc.Str("role", r.Name)
		q := v.State.Roles().Quotas[r.Name]
		legacy.Quantities(doc, "guarantee", q.Guarantees)
		doc.Begin("limit")
		for name, limit := range q.Limits.All() {
			doc.Num(name, limit.Float())
		}
		doc.End()
		legacy.Quantities(doc, "consumed", r.Consumed)
		if params.Get("explain") == "true" && r.Shortfall != "" {
			doc.Str("shortfall", r.Shortfall)
		}
		doc.End()
		legacy.Quantities(doc, "resources", r.Held())
		legacy.Quantities(doc, "allocated", r.Allocated)
		legacy.Quantities(doc, "offered", r.Offered)
		legacy.Quantities(doc, "reserved", r.Reserved)
		doc.Strs("frameworks", r.Frameworks)
		doc.End()
	}
	doc.EndList()
	doc.End()
}
