package strangers

import "container/list"

// Usage tracks what each Source has open, and how many bytes that takes. It isn't safe for concurrent use.
type Usage map[string]*host

type host struct {
	used  int
	conns list.List // oldest first
}

// Add adds a source's newest entry, and returns its place.
func (u Usage) Add(source string, entry any, bytes int) *list.Element {
	if u[source] == nil {
		u[source] = &host{}
	}
	u[source].used += bytes
	return u[source].conns.PushBack(entry)
}

// Remove undoes Add.
func (u Usage) Remove(source string, place *list.Element, bytes int) {
	h := u[source]
	h.used -= bytes
	if h.conns.Remove(place); h.conns.Len() == 0 {
		delete(u, source)
	}
}

// Of returns how many bytes a source uses.
func (u Usage) Of(source string) int {
	if u[source] == nil {
		return 0
	}
	return u[source].used
}

// Largest returns the entries of the source that uses the most, oldest first. It returns nil if none uses more than least.
func (u Usage) Largest(least int) (entries *list.List) {
	for _, h := range u {
		if h.used > least {
			entries, least = &h.conns, h.used
		}
	}
	return entries
}
