package drf

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/lending"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// terms are the valid part of the operator's lending.Terms. A Reset keeps them.
type terms struct {
	roles    map[string]lending.RoleTerms
	document []byte       // the last one that was read
	log      *slog.Logger // for what is wrong with that document; may be nil
}

// SetTerms says which roles lend and borrow. A plugin reads that from its document lending.TermsDocument instead, and a change of
// the document replaces these terms. A role with invalid terms neither lends nor borrows. The error names these roles; the terms of
// all others apply.
func (a *Allocator) SetTerms(now time.Time, t lending.Terms) error {
	var problems []error
	a.terms.roles = make(map[string]lending.RoleTerms, len(t.Roles))
	for _, role := range slices.Sorted(maps.Keys(t.Roles)) {
		if err := t.Roles[role].Validate(role); err != nil {
			problems = append(problems, fmt.Errorf("terms of role %q: %w", role, err))
			continue
		}
		a.terms.roles[role] = t.Roles[role]
	}
	a.setQuotas(now, a.quotas.source)
	a.sweep.active = !a.quotas.isEmpty()
	return errors.Join(problems...)
}

// readTerms applies the document with the terms, if it has changed. If it can't be parsed, nothing more is lent. Keeping the previous
// terms would make the result depend on when the allocator last restarted.
func (a *Allocator) readTerms(now time.Time) {
	data := a.documents.get(lending.TermsDocument).Data
	if bytes.Equal(data, a.terms.document) {
		return
	}
	var t lending.Terms
	var unreadable error
	if len(data) > 0 {
		if err := json.Unmarshal(data, &t); err != nil {
			t, unreadable = lending.Terms{}, fmt.Errorf("parse document %q: %w", lending.TermsDocument, err)
		}
	}
	a.terms.document = data
	if err := errors.Join(unreadable, a.SetTerms(now, t)); err != nil && a.terms.log != nil {
		a.terms.log.Error("invalid lending terms ignored; set them again with mezzo quota set", "error", err)
	}
}

// applyTerms gives new quotas their terms.
func (a *Allocator) applyTerms() {
	q := a.quotas
	for _, role := range slices.Sorted(maps.Keys(a.terms.roles)) {
		one, lend := q.roles[role], a.terms.roles[role].Lend
		if one == nil {
			continue
		}
		for _, text := range slices.Sorted(maps.Keys(lend)) {
			amount, _ := resource.ParseScalar(lend[text]) // SetTerms has checked it
			if name := a.names.of(text); amount > 0 && one.guarantee.get(name) > 0 {
				q.lends = true
				one.lend.add(name, min(int64(amount), one.guarantee.get(name)))
				q.rebalance(one, name)
			}
		}
	}
	a.lending.planned = time.Time{} // the new quotas don't know yet what their owners are waiting for
	a.lending.changed = true
}

// marked reports whether the operator lets all frameworks in the role borrow.
func (t *terms) marked(role string) bool {
	for ok := true; ok; role, ok = resource.ParentRole(role) {
		if t.roles[role].Borrow {
			return true
		}
	}
	return false
}

// notice returns how long borrowers have when the role needs resources back. A role without a setting has that of its nearest ancestor.
func (t *terms) notice(role string) time.Duration {
	for ok := true; ok; role, ok = resource.ParentRole(role) {
		if one := t.roles[role]; one.NoticeSeconds != nil {
			return one.Notice()
		}
	}
	return lending.DefaultNotice
}
