package lending

import "time"

// TermsDocument is the name of the allocator's shared document that has the Terms, in JSON. `mezzo quota set` writes it.
const TermsDocument = "lending"

// DefaultNotice is how long borrowers have to give resources back, unless the owner's terms say otherwise.
const DefaultNotice = 30 * time.Second

// Terms says which roles lend and borrow.
type Terms struct {
	Roles map[string]RoleTerms `json:"roles"`
}

// RoleTerms are the terms of one role.
type RoleTerms struct {
	// Lend is the most that the role lends of its unused guarantee, by resource name. It lends nothing of other resources.
	Lend map[string]float64 `json:"lend,omitempty"`
	// NoticeSeconds is how long borrowers have to give back what the role has lent. If it's nil, DefaultNotice applies.
	NoticeSeconds *float64 `json:"notice_seconds,omitempty"`
	// Borrow lets the frameworks in the role and below it borrow, even if they know nothing of lending.
	Borrow bool `json:"borrow,omitempty"`
}

// Notice returns how long borrowers have to give back what the role has lent.
func (t RoleTerms) Notice() time.Duration {
	if t.NoticeSeconds == nil {
		return DefaultNotice
	}
	return time.Duration(*t.NoticeSeconds * float64(time.Second))
}
