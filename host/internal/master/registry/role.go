package registry

// Quota has a role's guarantees and limits by resource name.
type Quota struct {
	Guarantees map[string]float64 `json:"guarantees,omitempty"`
	Limits     map[string]float64 `json:"limits,omitempty"`
}

// PutRoles stores the quotas or weights of some roles. An empty quota, or a weight of 0, removes the entry.
type PutRoles struct {
	Quotas  map[string]Quota   `json:"quotas,omitempty"`
	Weights map[string]float64 `json:"weights,omitempty"`
}

func (o PutRoles) name() string { return "put_roles" }
func (o PutRoles) apply(s *State) error {
	for role, q := range o.Quotas {
		if drop(s, s.Quotas, role); len(q.Guarantees)+len(q.Limits) > 0 {
			put(s, s.Quotas, role, q)
		}
	}
	for role, weight := range o.Weights {
		if drop(s, s.Weights, role); weight != 0 {
			put(s, s.Weights, role, weight)
		}
	}
	return nil
}
