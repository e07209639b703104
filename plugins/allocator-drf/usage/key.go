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

// Other is the placeholder for names that were merged because there were too many to store. No role can have this name.
const Other = "(all others)"

const (
	// maxBytes limits the JSON size of a list of rows, so that tenants can't fill the documents with names of frameworks and subroles.
	maxBytes = 64 << 10
	// maxName limits the length of a framework's name, and maxPath the length of a role or principal, in bytes.
	maxName, maxPath = 64, 128
	// maxDepth limits how deeply roles are nested. A role that's too deep or too long is counted under its parent.
	maxDepth = 8
)

// key identifies who used a resource.
type key struct {
	Role      string `json:"role"`
	Principal string `json:"principal,omitempty"`
	Framework string `json:"framework,omitempty"`
}

type (
	row     = ledger.Row[key]
	use     = ledger.Use[key]
	periods = ledger.Ledger[key]
	amounts = map[string]float64
)

// Compare implements ledger.Key.
func (k key) Compare(o key) int {
	return cmp.Or(cmp.Compare(k.Role, o.Role), cmp.Compare(k.Principal, o.Principal), cmp.Compare(k.Framework, o.Framework))
}

// Overflow implements ledger.Key. It returns k unchanged, so that the ledger never merges rows: the ledger's way of
// limiting rows favors older keys. The fit function limits the rows instead.
func (k key) Overflow() key { return k }

// wider returns the next more general key that fold can merge this key's row into. It returns false if there is none.
func (k key) wider() (_ key, ok bool) {
	if k.Framework != Other {
		k.Framework = Other
		return k, true
	}
	k.Role, ok = resource.ParentRole(k.Role)
	return k, ok
}

// shortRole returns role, or its nearest ancestor that's short enough to store.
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

// cut truncates s to at most n bytes. It also removes invalid UTF-8, which JSON encoding would alter.
func cut(s string, n int) string { return strings.Clone(strings.ToValidUTF8(s[:min(len(s), n)], "")) }

func add(sum, more amounts, factor float64) {
	for name, amount := range more {
		sum[name] += amount * factor
	}
}

// joined merges rows that have the same key, and sorts the result.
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

func encode(v any) []byte {
	data, _ := json.Marshal(v) //nolint:errchkjson // only names, times and finite numbers
	return data
}
