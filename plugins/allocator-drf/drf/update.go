package drf

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/cluster"
	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/quota"
	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/usage"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/lending"
)

// Update implements allocator.Allocator.
func (a *Allocator) Update(r allocator.UpdateRequest) error {
	a.requests.Stale, a.requests.Updated = true, r.Now
	a.record(func(recorder *usage.Recorder) { recorder.Update(r.Now, r.Updates) })
	for _, u := range r.Updates {
		if err := a.apply(r.Now, u); err != nil {
			return fmt.Errorf("apply %T: %w", u, err)
		}
	}
	a.preemptor.NoteUpdate()
	return nil
}

func (a *Allocator) apply(now time.Time, u allocator.Update) error {
	switch u := u.(type) {
	case allocator.AgentAdded:
		return a.cluster.AddAgent(u)
	case allocator.AgentChanged:
		return a.cluster.ChangeAgent(u)
	case allocator.AgentRemoved:
		a.cluster.RemoveAgent(u.ID)
	case allocator.FrameworkAdded:
		a.cluster.SetFramework(u.Framework, a.requests.Withdraw)
	case allocator.FrameworkChanged:
		a.cluster.SetFramework(u.Framework, a.requests.Withdraw)
	case allocator.FrameworkRemoved:
		a.cluster.RemoveFramework(u.ID, a.requests.Withdraw)
	case allocator.Revived:
		a.cluster.Revive(u)
	case allocator.Allocated:
		return a.cluster.AddAllocated(u.Framework, u.Agent, u.Resources)
	case allocator.Recovered:
		return a.cluster.Recover(now, u)
	case allocator.Converted:
		return a.cluster.Convert(u)
	case allocator.WeightsChanged:
		return a.setWeights(u.Weights)
	case allocator.QuotaChanged:
		a.setQuotas(now, u.Quotas)
	case allocator.Waiting:
		a.requests.SetWaiting(u)
	case allocator.InUse:
		a.cluster.SetInUse(now, u)
	case allocator.AgentsExpected:
		a.recovery.expected = u.Count
	case allocator.Borrowed:
		a.cluster.AddLoan(u)
	case allocator.Returned:
		a.cluster.RemoveLoan(a.cluster.Agents[u.Agent], u.Framework, u.Task)
	case allocator.BorrowedOffer:
		for role, r := range u.Resources.ByAllocationRole {
			a.cluster.CountBorrowedOffer(a.cluster.Agents[u.Agent], cluster.LoanKey{Framework: u.Framework, Role: role}, r, 1)
		}
	case allocator.OfferSettled:
		for role, r := range u.Resources.ByAllocationRole {
			a.cluster.CountBorrowedOffer(a.cluster.Agents[u.Agent], cluster.LoanKey{Framework: u.Framework, Role: role}, r, -1)
		}
	case allocator.Noticed:
		a.preemptor.AdoptNotice(u.Notice)
	default:
		// Requested doesn't matter here. Nor do kinds of updates that newer hosts send:
		// an error would make the host send everything again, over and over.
	}
	return nil
}

func (a *Allocator) setWeights(weights map[string]float64) error {
	for role, w := range weights {
		if !(w > 0) || math.IsInf(w, 0) {
			return fmt.Errorf("invalid weight %v for role %s", w, role)
		}
	}
	a.cluster.Tree.SetWeights(weights)
	a.requests.SharesComputed = time.Time{}
	return nil
}

// setQuotas replaces all quotas, and lets the parts that depend on them start over.
func (a *Allocator) setQuotas(now time.Time, in map[string]allocator.Quota) {
	a.requests.ReleaseAll() // the old quotas count the kept resources
	a.requests.SharesComputed = time.Time{}
	a.cluster.ReplaceQuotas(in)
	a.preemptor.QuotasChanged(now)
}

// SetTerms says which roles lend and borrow. A plugin reads that from its document lending.TermsDocument instead, and a change of
// the document replaces these terms. A role with invalid terms neither lends nor borrows. The error names these roles; the terms of
// all others apply.
func (a *Allocator) SetTerms(now time.Time, t lending.Terms) error {
	var problems []error
	a.cluster.Terms = make(quota.Terms, len(t.Roles))
	for _, role := range slices.Sorted(maps.Keys(t.Roles)) {
		if err := t.Roles[role].Validate(role); err != nil {
			problems = append(problems, fmt.Errorf("terms of role %q: %w", role, err))
			continue
		}
		a.cluster.Terms[role] = t.Roles[role]
	}
	a.setQuotas(now, a.cluster.Quotas.Source)
	return errors.Join(problems...)
}

// readTerms applies the document with the terms, if it has changed. If it can't be parsed, nothing more is lent. Keeping the previous
// terms would make the result depend on when the allocator last restarted.
func (a *Allocator) readTerms(now time.Time) {
	data := a.documents.get(lending.TermsDocument).Data
	if bytes.Equal(data, a.termsDocument) {
		return
	}
	var t lending.Terms
	var unreadable error
	if len(data) > 0 {
		if err := json.Unmarshal(data, &t); err != nil {
			t, unreadable = lending.Terms{}, fmt.Errorf("parse document %q: %w", lending.TermsDocument, err)
		}
	}
	a.termsDocument = data
	if err := errors.Join(unreadable, a.SetTerms(now, t)); err != nil && a.log != nil {
		a.log.Error("invalid lending terms ignored; set them again with mezzo quota set", "error", err)
	}
}
