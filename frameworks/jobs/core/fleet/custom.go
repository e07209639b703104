package fleet

import (
	"maps"
	"slices"

	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

type customAmount struct {
	name   string
	amount resource.Scalar
}

func customAmounts(amounts map[string]float64) (all []customAmount) {
	if len(amounts) == 0 {
		return nil
	}
	for _, name := range slices.Sorted(maps.Keys(amounts)) {
		amount, _ := resource.ParseScalar(amounts[name]) // can't fail: the task was validated
		all = append(all, customAmount{name, amount})
	}
	return all
}

func (r *Room) addCustom(amounts []customAmount, sign resource.Scalar) {
	if len(amounts) == 0 {
		return
	}
	changed := map[string]resource.Scalar{}
	maps.Copy(changed, r.Custom)
	for _, c := range amounts {
		changed[c.name] += sign * c.amount
	}
	r.Custom = changed
}

// describe formats an amount of a resource, such as "4 revocable cpus".
func (n *Need) describe(amount resource.Scalar, name string) string {
	if slices.Contains(n.revocable, name) {
		name = "revocable " + name
	}
	return amount.String() + " " + name
}
