package lending

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// TermsDocument is the name of the allocator's shared document that stores the Terms as JSON. `mezzo quota set` writes it.
const TermsDocument = "lending"

// DefaultNotice is how long borrowers have to give resources back, unless the owner's terms say otherwise.
const DefaultNotice = 30 * time.Second

// maxNotice limits the notice period to a year, which keeps it from overflowing a time.Duration.
const maxNotice = 365 * 24 * time.Hour

// Terms says which roles lend and borrow.
type Terms struct {
	Roles map[string]RoleTerms `json:"roles"`
}

// RoleTerms are the terms of one role.
type RoleTerms struct {
	// Lend is the most that the role lends from its unused guarantee, by resource name. Resources that aren't listed aren't lent.
	Lend map[string]float64 `json:"lend,omitempty"`
	// NoticeSeconds is how long borrowers have to give back what the role has lent. If it's nil, DefaultNotice applies.
	NoticeSeconds *float64 `json:"notice_seconds,omitempty"`
	// Borrow lets frameworks in the role and its subroles borrow, even if they don't support lending.
	Borrow bool `json:"borrow,omitempty"`
}

// Notice returns how long borrowers have to give back what the role has lent.
func (t RoleTerms) Notice() time.Duration {
	if t.NoticeSeconds == nil {
		return DefaultNotice
	}
	return time.Duration(*t.NoticeSeconds * float64(time.Second))
}

// Validate returns an error if the role's name or terms are invalid. The allocator ignores invalid terms.
func (t RoleTerms) Validate(role string) error {
	if err := resource.ValidateRole(role); err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(t.Lend)) {
		if _, err := resource.ParseScalar(t.Lend[name]); err != nil {
			return fmt.Errorf("amount of %s to lend: %w", name, err)
		}
		if t.Lend[name] < 0 {
			return fmt.Errorf("amount of %s to lend: %v is negative", name, t.Lend[name])
		}
	}
	if s := t.NoticeSeconds; s != nil && !(*s >= 0 && *s <= maxNotice.Seconds()) {
		return fmt.Errorf("the notice must be between 0 seconds and a year, not %.10g seconds", *s)
	}
	return nil
}
