package wire

import (
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
	"google.golang.org/protobuf/proto"
)

// Format selects the fields to write.
type Format struct {
	// RefinedReservations writes Resource.reservations and no role, for frameworks with the capability
	// RESERVATION_REFINEMENT. If it's false, Resource.role and Resource.reservation are written instead.
	// They can't express more than one reservation, so resources that have more are left out.
	RefinedReservations bool
	// BothReservations writes both formats, as Mesos's operator endpoints do. A resource with more than one
	// reservation gets only the newer format.
	BothReservations bool
	// AllocationInfo writes the role the resource is allocated to. Frameworks without the capability
	// MULTI_ROLE don't expect it.
	AllocationInfo bool
}

// ToMesos converts resources to the given format. The messages share no memory with the resources.
func ToMesos(in resource.Resources, f Format) []*mesos.Resource {
	out := make([]*mesos.Resource, 0, in.Len())
	for r := range in.All() {
		if m := ResourceToMesos(&r, f); m != nil {
			out = append(out, m)
		}
	}
	return out
}

// ResourceToMesos converts a single resource. It returns nil if the format can't express the resource's reservations.
func ResourceToMesos(r *resource.Resource, f Format) *mesos.Resource {
	newer, older := f.RefinedReservations || f.BothReservations, !f.RefinedReservations || f.BothReservations
	if len(r.Reservations) > 1 {
		if !newer {
			return nil
		}
		older = false
	}
	p := &message{name: r.Name, role: r.Role}
	m := &p.resource
	m.Name = &p.name
	p.setValue(r)
	if older {
		olderReservationTo(m, r)
	}
	if newer {
		for i := range r.Reservations {
			m.Reservations = append(m.Reservations, reservationTo(&r.Reservations[i]))
		}
	}
	if r.Provider != "" {
		m.ProviderId = &mesos.ResourceProviderID{Value: proto.String(r.Provider)}
	}
	if f.AllocationInfo && r.Role != "" {
		m.AllocationInfo, p.allocation.Role = &p.allocation, &p.role
	}
	m.Disk = diskTo(r.Disk)
	if r.Revocable {
		m.Revocable = &mesos.Resource_RevocableInfo{}
	}
	if r.Shared {
		m.Shared = &mesos.Resource_SharedInfo{}
	}
	return m
}

// message is a resource's message with the parts that most have, so that they take one allocation.
type message struct {
	resource   mesos.Resource
	scalar     mesos.Value_Scalar
	allocation mesos.Resource_AllocationInfo
	name, role string
	value      float64
	kind       mesos.Value_Type
}

func (p *message) setValue(r *resource.Resource) {
	m := &p.resource
	m.Type = &p.kind
	switch r.Kind {
	case resource.KindRanges:
		p.kind, m.Ranges = mesos.Value_RANGES, rangesTo(r.Ranges)
	case resource.KindSet:
		p.kind, m.Set = mesos.Value_SET, &mesos.Value_Set{Item: append([]string(nil), r.Set...)}
	default:
		p.kind, p.value = mesos.Value_SCALAR, r.Scalar.Float()
		m.Scalar, p.scalar.Value = &p.scalar, &p.value
	}
}

func scalarTo(v float64) *mesos.Value_Scalar { return &mesos.Value_Scalar{Value: proto.Float64(v)} }

func rangesTo(r resource.Ranges) *mesos.Value_Ranges {
	m := &mesos.Value_Ranges{}
	for _, x := range r {
		m.Range = append(m.Range, &mesos.Value_Range{Begin: proto.Uint64(x.Begin), End: proto.Uint64(x.End)})
	}
	return m
}

// olderReservationTo writes the role and, for a dynamic reservation, its principal and labels.
func olderReservationTo(m *mesos.Resource, r *resource.Resource) {
	m.Role = proto.String(r.ReservationRole()) //nolint:staticcheck // writes the deprecated field on purpose
	if len(r.Reservations) != 1 || r.Reservations[0].Type != resource.Dynamic {
		return
	}
	m.Reservation = &mesos.Resource_ReservationInfo{Labels: labelsTo(r.Reservations[0].Labels)}
	if r.Reservations[0].HasPrincipal {
		m.Reservation.Principal = proto.String(r.Reservations[0].Principal)
	}
}

func reservationTo(r *resource.Reservation) *mesos.Resource_ReservationInfo {
	m := &mesos.Resource_ReservationInfo{
		Type:   mesos.Resource_ReservationInfo_STATIC.Enum(),
		Role:   proto.String(r.Role),
		Labels: labelsTo(r.Labels),
	}
	if r.Type == resource.Dynamic {
		m.Type = mesos.Resource_ReservationInfo_DYNAMIC.Enum()
	}
	if r.HasPrincipal {
		m.Principal = proto.String(r.Principal)
	}
	return m
}

func labelsTo(labels []resource.Label) *mesos.Labels {
	if len(labels) == 0 {
		return nil
	}
	m := &mesos.Labels{}
	for _, l := range labels {
		x := &mesos.Label{Key: proto.String(l.Key)}
		if l.HasValue {
			x.Value = proto.String(l.Value)
		}
		m.Labels = append(m.Labels, x)
	}
	return m
}

func diskTo(d *resource.Disk) *mesos.Resource_DiskInfo {
	if d == nil {
		return nil
	}
	m := &mesos.Resource_DiskInfo{Source: sourceTo(d.Source)}
	if p := d.Persistence; p != nil {
		m.Persistence = &mesos.Resource_DiskInfo_Persistence{Id: proto.String(p.ID)}
		if p.HasPrincipal {
			m.Persistence.Principal = proto.String(p.Principal)
		}
	}
	if v := d.Volume; v != nil {
		m.Volume = &mesos.Volume{
			Mode: mesos.Volume_RW.Enum(), ContainerPath: proto.String(v.ContainerPath), HostPath: nonEmpty(v.HostPath),
		}
		if v.ReadOnly {
			m.Volume.Mode = mesos.Volume_RO.Enum()
		}
	}
	return m
}

func sourceTo(s *resource.DiskSource) *mesos.Resource_DiskInfo_Source {
	if s == nil {
		return nil
	}
	m := &mesos.Resource_DiskInfo_Source{
		Vendor: nonEmpty(s.Vendor), Id: nonEmpty(s.ID), Profile: nonEmpty(s.Profile), Metadata: labelsTo(s.Metadata),
	}
	switch s.Type {
	case resource.DiskPath:
		m.Type = mesos.Resource_DiskInfo_Source_PATH.Enum()
		m.Path = &mesos.Resource_DiskInfo_Source_Path{Root: nonEmpty(s.Root)}
	case resource.DiskMount:
		m.Type = mesos.Resource_DiskInfo_Source_MOUNT.Enum()
		m.Mount = &mesos.Resource_DiskInfo_Source_Mount{Root: nonEmpty(s.Root)}
	case resource.DiskBlock:
		m.Type = mesos.Resource_DiskInfo_Source_BLOCK.Enum()
	case resource.DiskRaw:
		m.Type = mesos.Resource_DiskInfo_Source_RAW.Enum()
	}
	return m
}

func nonEmpty(s string) *string {
	if s == "" {
		return nil
	}
	return &s
}
