// Package quota checks the quotas and weights that operators give to roles, adds up what roles consume, and explains
// why a role has less than its guarantee. Allocators enforce them.
//
// It imports only the SDK.
package quota

import (
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// The allocator gets all quotas in one message, and all weights in another.
const (
	// MaxRoles is how many roles can have a quota, and how many a weight.
	MaxRoles = 4000
	// MaxNames is how many different resources all quotas together can name.
	MaxNames     = 16
	maxNameBytes = 64
)

// New checks and converts a role's guarantees and limits.
func New(guarantees, limits map[string]float64) (allocator.Quota, error) {
	least, err := quantities(guarantees)
	if err != nil {
		return allocator.Quota{}, fmt.Errorf("'QuotaConfig.guarantees' is invalid: %w", err)
	}
	most, err := quantities(limits)
	if err != nil {
		return allocator.Quota{}, fmt.Errorf("'QuotaConfig.limits' is invalid: %w", err)
	}
	var named []resource.NamedLimit
	for name := range limits {
		named = append(named, resource.NamedLimit{Name: name, Limit: resource.Finite(most.Get(name))})
	}
	q := allocator.Quota{Guarantees: least}
	if q.Limits, err = resource.NewLimits(named...); err == nil && !q.Limits.Contains(least) {
		err = fmt.Errorf("'QuotaConfig.guarantees' { %s } is not contained within the 'QuotaConfig.limits' { %s }",
			format(guarantees, ": ", ", "), format(limits, ": ", ", "))
	}
	return q, err
}

func quantities(amounts map[string]float64) (resource.Quantities, error) {
	var all []resource.Quantity
	for _, name := range slices.Sorted(maps.Keys(amounts)) {
		most := 1e12
		if name == "mem" || name == "disk" {
			most = 1 << 40 // an exabyte
		}
		amount, err := resource.ParseScalar(amounts[name])
		switch {
		case name == "" || len(name) > maxNameBytes || strings.ContainsFunc(name, unicode.IsControl):
			return resource.Quantities{}, fmt.Errorf("the name %.64q must have 1 to %d bytes, and no control characters", name, maxNameBytes)
		case name == "ports":
			return resource.Quantities{}, errors.New("ports can't have a quota, only scalar resources")
		case err != nil || amounts[name] < 0 || amounts[name] > most:
			return resource.Quantities{}, fmt.Errorf("%s must be from 0 to %.0f, not %v", name, most, amounts[name])
		}
		all = append(all, resource.Quantity{Name: name, Amount: amount})
	}
	return resource.NewQuantities(all...)
}

// Numbers returns quantities or limits as New takes them.
func Numbers[T interface{ Float() float64 }](all iter.Seq2[string, T]) map[string]float64 {
	out := map[string]float64{}
	for name, amount := range all {
		out[name] = amount.Float()
	}
	return out
}

// Text formats amounts as in cpus:4; mem:1024.
func Text(amounts map[string]float64) string { return format(amounts, ":", "; ") }

func format(amounts map[string]float64, colon, separator string) string {
	var parts []string
	for _, name := range slices.Sorted(maps.Keys(amounts)) {
		parts = append(parts, name+colon+strconv.FormatFloat(amounts[name], 'f', -1, 64))
	}
	return strings.Join(parts, separator)
}

// CheckWeight returns an error if a role can't have the weight.
func CheckWeight(weight float64) error {
	const least, most = 1e-9, 1e9 // so that shares and sums stay finite
	switch {
	case !(weight > 0):
		return fmt.Errorf("Invalid weight '%v': Weights must be positive", weight) //nolint:staticcheck // Mesos's words
	case weight < least || weight > most:
		return fmt.Errorf("Invalid weight '%v': Weights must be from %v to %v", weight, least, most) //nolint:staticcheck // in that style
	}
	return nil
}

// Lineage yields a role and then its ancestors.
func Lineage(role string) iter.Seq[string] {
	return func(yield func(string) bool) {
		for name, ok := role, true; ok && yield(name); name, ok = resource.ParentRole(name) {
		}
	}
}
