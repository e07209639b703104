package usage

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/internal/cluster/ledger"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// Other stands for names that were joined, because there were too many to store. No role can have this name.
const Other = "(all others)"

const (
	// maxBytes limits the JSON of one list of rows. Tenants choose the names of frameworks and subroles, and must not fill the documents.
	maxBytes = 64 << 10
	// maxName limits the bytes of a framework's name, and maxPath those of a role or a principal.
	maxName, maxPath = 64, 128
	// maxDepth limits the parts of a role. A role that is deeper or longer counts as its parent.
	maxDepth = 8
)

// key says who has used something.
type key struct {
	Role      string `json:"role"`
	Principal string `json:"principal,omitempty"`
	Framework string `json:"framework,omitempty"`
}

type (
	row     = ledger.Row[key]
	use     = ledger.Use[key]
	periods = ledger.Ledger[key]
	// amounts are by resource name.
	amounts = map[string]float64
)

// Compare implements ledger.Key.
func (k key) Compare(o key) int {
	return cmp.Or(cmp.Compare(k.Role, o.Role), cmp.Compare(k.Principal, o.Principal), cmp.Compare(k.Framework, o.Framework))
}

// Overflow implements ledger.Key. It changes nothing, because fit limits the rows, and doesn't favor those that came first.
func (k key) Overflow() key { return k }

// wider returns the next key that fold may have joined this one into. It returns false if there is none.
func (k key) wider() (_ key, ok bool) {
	if k.Framework != Other {
		k.Framework = Other
		return k, true
	}
	k.Role, ok = resource.ParentRole(k.Role)
	return k, ok
}

// shortRole returns the role, or the nearest one above it that isn't too long to store.
func shortRole(role string) string {
	for len(role) > maxPath || strings.Count(role, "/") >= maxDepth {
		parent, ok := resource.ParentRole(role[:min(len(role), maxPath+1)])
		if !ok {
			return cut(role, maxPath)
		}
		role = parent
	}
	return role
}

// cut returns valid UTF-8 of at most n bytes, which JSON stores unchanged.
func cut(s string, n int) string { return strings.Clone(strings.ToValidUTF8(s[:min(len(s), n)], "")) }

// add adds more, times a factor, to sum.
func add(sum, more amounts, factor float64) {
	for name, amount := range more {
		sum[name] += amount * factor
	}
}

// joined returns sorted rows in which each key appears once.
func joined(rows []row) []row {
	sums := map[key]amounts{}
	for _, r := range rows {
		if sums[r.Key] == nil {
			sums[r.Key] = amounts{}
		}
		add(sums[r.Key], r.Hours, 1)
	}
	out := make([]row, 0, len(sums))
	for _, k := range slices.SortedFunc(maps.Keys(sums), key.Compare) {
		out = append(out, row{Key: k, Hours: sums[k]})
	}
	return out
}

// encode returns JSON.
func encode(v any) []byte {
	data, _ := json.Marshal(v) //nolint:errchkjson // only names, times and finite numbers
	return data
}
