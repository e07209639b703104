package isolator

import (
	"fmt"
	"maps"
	"slices"

	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// MaxAttribute is the maximum length in bytes of a contributed attribute's name, and of its value.
const MaxAttribute = 1024

// ParseAttributes returns the attributes sorted by name, or an error if an agent would reject them.
func (c Contribution) ParseAttributes() ([]resource.Attribute, error) {
	var all []resource.Attribute
	for _, name := range slices.Sorted(maps.Keys(c.Attributes)) {
		value := c.Attributes[name]
		if name == "" || max(len(name), len(value)) > MaxAttribute {
			return nil, fmt.Errorf("attribute %.80q: its name and its value must each have 1 to %d bytes", name, MaxAttribute)
		}
		a, err := resource.NewAttribute(name, value)
		if err != nil {
			return nil, fmt.Errorf("attribute %.80q: %w", name, err)
		}
		all = append(all, a)
	}
	return all, nil
}
