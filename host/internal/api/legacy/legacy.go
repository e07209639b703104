// Package legacy writes resources, tasks and other parts that the documents of masters and agents have in common. These
// documents are from before Mesos's v1 API. Other tools depend on the names and types in them, so they must not change.
//
// It imports sdk/mesos, sdk/resource and host/internal/api/document.
package legacy

import (
	"cmp"
	"maps"
	"slices"

	"github.com/mezzo-cluster/mezzo/host/internal/api/document"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
	"github.com/mezzo-cluster/mezzo/sdk/resource/wire"
)

// alwaysListed are the resources that a document lists even if there are none, in this order.
var alwaysListed = []string{"disk", "mem", "gpus", "cpus"}

// fullFormat is the format of resources that are written as messages.
var fullFormat = wire.Format{BothReservations: true, AllocationInfo: true}

// Resources writes resources as an object of numbers and strings, such as "[31000-32000]" for ports. It ignores
// reservations. The names of revocable resources end in _revocable.
func Resources(doc *document.Writer, key string, all resource.Resources) {
	doc.Begin(key)
	steady := all.NonRevocable()
	for _, name := range alwaysListed {
		doc.Num(name, steady.Amount(name).Float())
	}
	others(doc, steady, "", alwaysListed)
	others(doc, all.Revocable(), "_revocable", nil)
	doc.End()
}

// others writes the resources whose names aren't in except. It adds suffix to the names.
func others(doc *document.Writer, all resource.Resources, suffix string, except []string) {
	names := map[string]resource.Kind{}
	for r := range all.All() {
		if !slices.Contains(except, r.Name) {
			names[r.Name] = r.Kind
		}
	}
	for _, name := range slices.Sorted(maps.Keys(names)) {
		if names[name] == resource.KindScalar {
			doc.Num(name+suffix, all.Amount(name).Float())
			continue
		}
		doc.Str(name+suffix, text(all, name))
	}
}

// text merges the ranges, or the sets, with a name and returns them as text.
func text(all resource.Resources, name string) string {
	var ranges []resource.Range
	var set []string
	for r := range all.All() {
		if r.Name == name {
			ranges, set = append(ranges, r.Ranges...), append(set, r.Set...)
		}
	}
	if len(set) > 0 {
		slices.Sort(set)
		return resource.Set(slices.Compact(set)).String()
	}
	united, err := resource.NewRanges(ranges...)
	if err != nil { // can't happen: the ranges of valid resources don't overlap
		return ""
	}
	return united.String()
}

// ByRole writes an object that has the resources reserved for each role.
func ByRole(doc *document.Writer, key string, all resource.Resources) {
	doc.Begin(key)
	for _, role := range all.Roles() {
		Resources(doc, role, all.ReservedTo(role))
	}
	doc.End()
}

// Full writes resources as a list of messages.
func Full(doc *document.Writer, key string, all resource.Resources) {
	doc.BeginList(key)
	for _, m := range wire.ToMesos(all, fullFormat) {
		doc.Proto("", m)
	}
	doc.EndList()
}

// FullByRole writes an object that has the resources reserved for each role, as lists of messages.
func FullByRole(doc *document.Writer, key string, all resource.Resources) {
	doc.Begin(key)
	for _, role := range all.Roles() {
		Full(doc, role, all.ReservedTo(role))
	}
	doc.End()
}

// Quantities writes amounts of resources. It omits those that are zero.
func Quantities(doc *document.Writer, key string, amounts resource.Quantities) {
	doc.Begin(key)
	for name, amount := range amounts.All() {
		doc.Num(name, amount.Float())
	}
	doc.End()
}

// Attributes writes attributes as an object. If a name occurs more than once, the last attribute wins.
func Attributes(doc *document.Writer, all []resource.Attribute) {
	last := map[string]int{}
	for i, a := range all {
		last[a.Name] = i
	}
	doc.Begin("attributes")
	for i, a := range all {
		switch {
		case last[a.Name] != i:
		case a.Kind == resource.AttributeScalar:
			doc.Num(a.Name, a.Scalar.Float())
		default:
			doc.Str(a.Name, a.Value())
		}
	}
	doc.End()
}

// AgentCapabilities writes the names of an agent's capabilities.
func AgentCapabilities(doc *document.Writer, all []mesos.AgentInfo_Capability_Type) {
	doc.BeginList("capabilities")
	for _, c := range all {
		doc.Str("", c.String())
	}
	doc.EndList()
}

// Labels writes labels, unless l is nil.
func Labels(doc *document.Writer, l *mesos.Labels) {
	if l == nil {
		return
	}
	doc.BeginList("labels")
	for _, label := range l.GetLabels() {
		doc.Proto("", label)
	}
	doc.EndList()
}

// FrameworkRoles writes the field `roles` for a framework that can have several, and `role` for any other.
func FrameworkRoles(doc *document.Writer, info *mesos.FrameworkInfo) {
	for _, c := range info.GetCapabilities() {
		if c.GetType() == mesos.FrameworkInfo_Capability_MULTI_ROLE {
			doc.Strs("roles", info.GetRoles())
			return
		}
	}
	role := cmp.Or(info.GetRole(), resource.DefaultRole)
	doc.Str("role", role)
}

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }
