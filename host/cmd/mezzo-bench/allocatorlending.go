package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/document"
	"github.com/mezzo-cluster/mezzo/sdk/lending"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// lender is the role whose guarantee the benchmark's frameworks borrow.
const lender = "lender"

// compareLending measures the allocator alone: first without quotas, and then while half of the cluster is lent.
func compareLending(ctx context.Context, r *report, bin string, agents, frameworks, roles int) error {
	process, err := newAllocatorProcess(ctx, bin)
	if err != nil {
		return err
	}
	defer process.close()
	without, with := comparison{}, comparison{lending: true}
	if err := without.alone(ctx, process, agents, frameworks, roles); err != nil {
		return err
	}
	if err := with.alone(ctx, process, agents, frameworks, roles); err != nil {
		return err
	}
	return r.print([]string{
		fmt.Sprintf("%d agents of 24 cpus, %d frameworks in %d roles; TLS between host and plugin", agents, frameworks, roles),
		"with lending, another role is guaranteed half of the cpus and mem and lends them, and all frameworks borrow",
	}, []figure{
		{"plugin", "ms", without.plugin, ""},
		{"plugin_lending", "ms", with.plugin, "1.3 times plugin"},
		{"plugin_ratio", "", with.plugin.over(without.plugin), "1.3"},
		{"in_process", "ms", without.inProcess, ""},
		{"in_process_lending", "ms", with.inProcess, ""},
		{"in_process_ratio", "", with.inProcess.over(without.inProcess), ""},
	})
}

// lendHalf guarantees half of the agents' cpus and mem to a role that lends them, and makes the snapshot's frameworks borrowers.
func lendHalf(ctx context.Context, s *allocator.Snapshot, agents []allocator.Agent, process *pluginProcess, called *inProcess) error {
	half := resource.Sum(agents[:len(agents)/2], func(a *allocator.Agent) resource.Resources { return a.Total })
	guarantee, err := resource.ParseQuantities(fmt.Sprintf("cpus:%s;mem:%s", half.Amount("cpus"), half.Amount("mem")))
	if err != nil {
		return err
	}
	updates := []allocator.Update{allocator.QuotaChanged{Quotas: map[string]allocator.Quota{lender: {Guarantees: guarantee}}}}
	for _, u := range s.Updates {
		if added, ok := u.(allocator.FrameworkAdded); ok {
			added.Framework.Borrowing = allocator.BorrowingWanted
			u = added
		}
		updates = append(updates, u)
	}
	s.Updates = updates
	lend := map[string]float64{"cpus": half.Amount("cpus").Float(), "mem": half.Amount("mem").Float()}
	data, err := json.Marshal(lending.Terms{Roles: map[string]lending.RoleTerms{lender: {Lend: lend}}})
	if err != nil {
		return err
	}
	terms := document.Update{Put: []document.Document{{
		Key: document.Key{Owner: "drf", Name: lending.TermsDocument}, Version: 1, Audience: document.Masters, Data: data,
	}}}
	return errors.Join(process.documents.Apply(terms), called.a.UpdateDocuments(ctx, terms))
}
