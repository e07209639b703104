package inventory

import (
	"cmp"
	"runtime"
	"slices"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// systemAttributes describe the operating system.
func systemAttributes() []resource.Attribute {
	return []resource.Attribute{
		{Name: "os", Kind: resource.AttributeText, Text: runtime.GOOS},
		{Name: "os_version", Kind: resource.AttributeText, Text: cmp.Or(OSVersion(), "unknown")},
	}
}

// withDefaults adds the attributes whose names aren't taken.
func withDefaults(all, defaults []resource.Attribute) []resource.Attribute {
	for _, own := range defaults {
		if !slices.ContainsFunc(all, func(x resource.Attribute) bool { return x.Name == own.Name }) {
			all = append(all, own)
		}
	}
	return all
}

// ignoringSystem returns an agent's attributes for comparison with those it had before. In place of those that describe this
// system, it returns the previous ones: systems are upgraded, and earlier releases had none.
func ignoringSystem(had, has []*mesos.Attribute) (out []*mesos.Attribute) {
	system := systemAttributes()
	for _, x := range has {
		if !slices.ContainsFunc(system, func(own resource.Attribute) bool {
			return own.Name == x.GetName() && own.Text == x.GetText().GetValue()
		}) {
			out = append(out, x)
		} else if i := slices.IndexFunc(had, func(old *mesos.Attribute) bool { return old.GetName() == x.GetName() }); i >= 0 {
			out = append(out, had[i])
		}
	}
	return out
}
