package auth

import (
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"

	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// Resource is a resource that an operation changes, for policies.
type Resource struct {
	resource.Resource

	// Resize is "grow" or "shrink" if the operation changes a volume's size.
	Resize string
	Agent  string
	// Framework wants the operation. It's nil if an operator does.
	Framework *Framework
}

// Kind returns ResourceKind.
func (*Resource) Kind() authorizer.Kind { return authorizer.ResourceKind }

// Field implements authorizer.FieldSource.
func (r *Resource) Field(name string) authorizer.Value {
	var last resource.Reservation
	if n := len(r.Reservations); n > 0 {
		last = r.Reservations[n-1]
	}
	volume := &resource.Persistence{}
	if r.IsPersistentVolume() {
		volume = r.Disk.Persistence
	}
	switch name {
	case "name":
		return text(r.Name)
	case "amount":
		return authorizer.NumberValue(r.Scalar.Float() + float64(r.Ranges.Cardinality()) + float64(len(r.Set)))
	case "role":
		return text(r.ReservationRole())
	case "parent_role":
		if n := len(r.Reservations); n > 1 {
			return text(r.Reservations[n-2].Role)
		}
		return text(resource.DefaultRole)
	case "principal":
		return text(last.Principal)
	case "labels":
		all := &mesos.Labels{}
		for _, l := range last.Labels {
			all.Labels = append(all.Labels, &mesos.Label{Key: &l.Key, Value: &l.Value})
		}
		return labels(all)
	case "volume_id":
		return text(volume.ID)
	case "volume_principal":
		return text(volume.Principal)
	case "resize":
		return text(r.Resize)
	case "agent_id":
		return text(r.Agent)
	case "framework":
		if r.Framework != nil {
			return authorizer.FieldsValue(r.Framework)
		}
	}
	return authorizer.Value{}
}

// Each implements authorizer.FieldSource.
func (r *Resource) Each(yield func(string, authorizer.Value) bool) {
	each(r, []string{"name", "amount", "role", "parent_role", "principal", "labels", "volume_id", "volume_principal", "resize", "agent_id", "framework"}, yield)
}

// Provider is a resource provider, for policies.
type Provider struct{ Info *mesos.ResourceProviderInfo }

// Kind returns ResourceProviderKind.
func (Provider) Kind() authorizer.Kind { return authorizer.ResourceProviderKind }

// Field implements authorizer.FieldSource.
func (p Provider) Field(name string) authorizer.Value {
	switch name {
	case "id":
		return text(p.Info.GetId().GetValue())
	case "type":
		return text(p.Info.GetType())
	case "name":
		return text(p.Info.GetName())
	}
	return authorizer.Value{}
}

// Each implements authorizer.FieldSource.
func (p Provider) Each(yield func(string, authorizer.Value) bool) {
	each(p, []string{"id", "type", "name"}, yield)
}
