package teamfile

import (
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/gohcl"
	"github.com/hashicorp/hcl/v2/hclsyntax"

	"github.com/mezzo-cluster/mezzo/internal/encoding/hclfile"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// Quota is a role's quota. The zero value means no quota.
type Quota struct {
	Guarantee Amounts `json:"guarantee,omitempty"`
	Limit     Amounts `json:"limit,omitempty"`
}

// IsZero reports whether the quota neither guarantees nor limits anything.
func (q Quota) IsZero() bool { return len(q.Guarantee)+len(q.Limit) == 0 }

func (q Quota) equal(o Quota) bool {
	return maps.Equal(q.Guarantee, o.Guarantee) && maps.Equal(q.Limit, o.Limit)
}

// Amounts maps resource names to amounts. mem and disk are in MB.
type Amounts map[string]float64

// String returns the amounts in HCL, or "" if there are none.
func (a Amounts) String() string {
	var parts []string
	for _, name := range slices.Sorted(maps.Keys(a)) {
		amount := strconv.FormatFloat(a[name], 'f', -1, 64)
		if !hclsyntax.ValidIdentifier(name) {
			name = hclfile.Quote(name)
		}
		parts = append(parts, name+" = "+amount)
	}
	if parts == nil {
		return ""
	}
	return "{ " + strings.Join(parts, ", ") + " }"
}

func (p *parser) readQuota(role string, block *hcl.Block) {
	content := p.content(block.Body, &hcl.BodySchema{Attributes: []hcl.AttributeSchema{{Name: "guarantee"}, {Name: "limit"}}})
	q := Quota{Guarantee: p.readAmounts(content.Attributes["guarantee"]), Limit: p.readAmounts(content.Attributes["limit"])}
	maps.DeleteFunc(q.Guarantee, func(_ string, amount float64) bool { return amount == 0 }) // the master also drops guarantees of zero
	for _, name := range slices.Sorted(maps.Keys(q.Guarantee)) {
		if limit, limited := q.Limit[name]; limited && limit < q.Guarantee[name] {
			p.report(block.DefRange, "the guarantee for %s is above its limit", name)
		}
	}
	switch earlier, twice := p.file.Quotas[role]; {
	case role == resource.DefaultRole:
		p.report(block.DefRange, "the role %s can't have a quota; give the team a role of its own", role)
	case twice && !earlier.equal(q):
		p.report(block.DefRange, "the role %s already has another quota in this file", role)
	}
	p.file.Quotas[role] = q
}

// readAmounts decodes resource amounts. Like the master, it rounds them to three decimals, so that a plan shows no false changes.
func (p *parser) readAmounts(a *hcl.Attribute) (amounts Amounts) {
	if a == nil {
		return nil
	}
	if problems := gohcl.DecodeExpression(a.Expr, p.context, &amounts); problems.HasErrors() {
		if problems[0].Summary == "Unsuitable value type" {
			p.report(a.Range, "%s must have a number for each resource, such as { cpus = 4, mem = 8192 }; mem and disk are in MB", a.Name)
		} else {
			p.problems = append(p.problems, problems[0])
		}
		return nil
	}
	for _, name := range slices.Sorted(maps.Keys(amounts)) {
		if hint := misspelledResource(name); hint != "" {
			p.report(a.Range, "%s: unknown resource %q%s", a.Name, name, hint)
		} else if amounts[name] < 0 {
			p.report(a.Range, "%s: %s can't be negative", a.Name, name)
		}
		amounts[name] = math.Round(amounts[name]*1000) / 1000
	}
	return amounts
}

// misspelledResource returns a "did you mean" hint, or "". It only knows common misspellings, because any other name,
// such as tpus, may be a custom resource.
func misspelledResource(name string) string {
	right := map[string]string{"cpu": "cpus", "cpus": "cpus", "cores": "cpus", "gpu": "gpus", "gpus": "gpus", "mem": "mem", "memory": "mem", "ram": "mem"}
	if meant := right[strings.ToLower(name)]; meant != "" && meant != name {
		return "; did you mean " + strconv.Quote(meant) + "?"
	}
	return ""
}
