package usage

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// meter tracks which resources frameworks occupy, and for how long.
type meter struct {
	frameworks map[string]key                   // by framework ID; the keys' role is empty
	occupied   map[string]map[string]occupation // by agent and framework
	accounts   map[key]*account                 // only keys that currently occupy resources
	// measured holds each account's usage up to its last change.
	measured []use
}

// occupation is what a framework has on an agent.
type occupation struct {
	who       key // without a role
	resources resource.Resources
}

// account holds the total resources in use for one key (role, principal and framework), and the time when that total last changed.
type account struct {
	since time.Time
	held  map[string]resource.Scalar
}

func newMeter() meter {
	return meter{frameworks: map[string]key{}, occupied: map[string]map[string]occupation{}, accounts: map[key]*account{}}
}

func (m *meter) name(f allocator.Framework) {
	m.frameworks[f.ID] = key{Principal: cut(f.Principal, maxPath), Framework: cut(cmp.Or(f.Name, f.ID), maxName)}
}

// occupy records the resources that a framework now uses on an agent, and returns the new occupation.
func (m *meter) occupy(now time.Time, u allocator.InUse) occupation {
	before := m.occupied[u.Agent][u.Framework]
	// Fall back to the previous name, because a removed framework's tasks are still charged until they end.
	after := occupation{cmp.Or(m.frameworks[u.Framework], before.who, key{Framework: cut(u.Framework, maxName)}), u.Resources}
	m.count(now, after, 1)
	m.count(now, before, -1)
	switch {
	case u.Resources.IsEmpty():
		delete(m.occupied[u.Agent], u.Framework)
	case m.occupied[u.Agent] == nil:
		m.occupied[u.Agent] = map[string]occupation{u.Framework: after}
	default:
		m.occupied[u.Agent][u.Framework] = after
	}
	return after
}

func (m *meter) removeAgent(now time.Time, id string) {
	for _, o := range m.occupied[id] {
		m.count(now, o, -1)
	}
	delete(m.occupied, id)
}

func (o occupation) each(visit func(k key, name string, amount resource.Scalar)) {
	for r := range o.resources.All() {
		if r.Kind == resource.KindScalar && r.Scalar > 0 {
			visit(key{shortRole(cmp.Or(r.Role, "*")), o.who.Principal, o.who.Framework}, r.Name, r.Scalar)
		}
	}
}

// count adds an occupation to its accounts, or subtracts it if sign is -1.
func (m *meter) count(now time.Time, o occupation, sign resource.Scalar) {
	o.each(func(k key, name string, amount resource.Scalar) {
		a := m.accounts[k]
		if a == nil {
			a = &account{since: now, held: map[string]resource.Scalar{}}
			m.accounts[k] = a
		}
		if now.After(a.since) {
			m.measured = append(m.measured, a.until(k, now))
		}
		a.since = now
		if a.held[name] += sign * amount; a.held[name] == 0 {
			delete(a.held, name)
		}
		if len(a.held) == 0 {
			delete(m.accounts, k)
		}
	})
}

func (a *account) until(k key, now time.Time) use {
	held := make(amounts, len(a.held))
	for name, amount := range a.held {
		held[name] = amount.Float()
	}
	return use{Key: k, From: a.since, To: now, Amounts: held}
}

// running returns what each account has used since its last change, sorted by key.
func (m *meter) running(now time.Time) []use {
	uses := make([]use, 0, len(m.accounts))
	for _, k := range slices.SortedFunc(maps.Keys(m.accounts), key.Compare) {
		uses = append(uses, m.accounts[k].until(k, now))
	}
	return uses
}

// restart discards everything that was measured before now.
func (m *meter) restart(now time.Time) {
	m.measured = nil
	for _, a := range m.accounts {
		a.since = now
	}
}
