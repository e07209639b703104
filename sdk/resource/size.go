package resource

// Estimates of the bytes that parts of a resource take in an encoded message. They are never too low.
const (
	resourceSize    = 64
	reservationSize = 24
	diskPartSize    = 24
	labelSize       = 12
	rangeSize       = 24
	itemSize        = 8
)

// Size estimates how many bytes the resources take in an encoded message. It's never too low.
func (r Resources) Size() int {
	size := 0
	for i := range r.items {
		size += r.items[i].Size() * r.items[i].copies
	}
	return size
}

// Size is like Resources.Size for one resource.
func (r *Resource) Size() int {
	size := resourceSize + len(r.Name) + len(r.Role) + len(r.Provider) + rangeSize*len(r.Ranges) + r.Disk.size()
	for _, s := range r.Set {
		size += itemSize + len(s)
	}
	for j := range r.Reservations {
		v := &r.Reservations[j]
		size += reservationSize + len(v.Role) + len(v.Principal) + labelsSize(v.Labels)
	}
	return size
}

func labelsSize(labels []Label) (size int) {
	for _, l := range labels {
		size += labelSize + len(l.Key) + len(l.Value)
	}
	return size
}

func (d *Disk) size() (size int) {
	if d == nil {
		return 0
	}
	if p := d.Persistence; p != nil {
		size += diskPartSize + len(p.ID) + len(p.Principal)
	}
	if v := d.Volume; v != nil {
		size += diskPartSize + len(v.ContainerPath) + len(v.HostPath)
	}
	if s := d.Source; s != nil {
		size += 2*diskPartSize + len(s.Root) + len(s.Vendor) + len(s.ID) + len(s.Profile) + labelsSize(s.Metadata)
	}
	return size
}
