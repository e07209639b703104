package main

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/host/internal/master/quota"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
)

func newFilters(r *report) *cobra.Command {
	agents, frameworks := 1000, 200
	cmd := &cobra.Command{
		Use: "filters", Short: "Time an allocation when all frameworks have declined all agents",
		Long: "Calls the DRF allocator in-process. Each round marks all agents as changed, so that it has to look at every filter.",
		RunE: func(cmd *cobra.Command, _ []string) error {
			took, err := timeFilters(cmd.Context(), agents, frameworks)
			if err != nil {
				return err
			}
			return r.print([]string{fmt.Sprintf("%d filters on %d agents", agents*frameworks, agents)}, []figure{{"allocation_ms", "ms", took[0], "20"}})
		},
	}
	cmd.Flags().IntVar(&agents, "agents", agents, "how many agents the cluster has")
	cmd.Flags().IntVar(&frameworks, "frameworks", frameworks, "how many frameworks")
	return cmd
}

func timeFilters(ctx context.Context, agents, frameworks int) ([]float64, error) {
	all, s, err := benchCluster(agents, frameworks, 20)
	if err != nil {
		return nil, err
	}
	for _, u := range s.Updates[:frameworks] {
		added, _ := u.(allocator.FrameworkAdded)
		id, held := added.Framework.ID, all[0].Total.Allocate(added.Framework.Roles[0])
		for _, a := range all {
			s.Updates = append(s.Updates, allocator.Allocated{Framework: id, Agent: a.ID, Resources: held},
				allocator.Recovered{Framework: id, Agent: a.ID, Resources: held, Filter: &allocator.Filter{Refuse: time.Hour}})
		}
	}
	var changes []allocator.Update
	for _, a := range all {
		changes = append(changes, allocator.AgentChanged{Agent: a})
	}
	p, err := newInProcess()
	if err != nil {
		return nil, err
	}
	if err := p.begin(ctx, s, 0); err != nil {
		return nil, err
	}
	return alternate([]*inProcess{p}, func(int) (func(*inProcess) error, error) {
		return func(p *inProcess) error { return p.update(ctx, changes, 0) }, nil
	})
}

func newQuota(r *report) *cobra.Command {
	agents, frameworks, roles := 10_000, 1000, 100
	cmd := &cobra.Command{
		Use: "quota", Short: "Compare the first allocation with and without quotas",
		Long: `Calls the DRF allocator in-process, with nothing around it. With quotas, each role is guaranteed half
of its share of cpus and mem, and limited to twice its share.`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			took, err := timeQuotas(cmd.Context(), agents, frameworks, roles)
			if err != nil {
				return err
			}
			return r.print([]string{fmt.Sprintf("%d agents, %d frameworks in %d roles", agents, frameworks, roles)}, []figure{
				{"without_ms", "ms", took[0], ""}, {"with_ms", "ms", took[1], ""}, {"ratio", "", took[1] / took[0], "1.3"},
			})
		},
	}
	cmd.Flags().IntVar(&agents, "agents", agents, "how many agents the cluster has")
	cmd.Flags().IntVar(&frameworks, "frameworks", frameworks, "how many frameworks")
	cmd.Flags().IntVar(&roles, "roles", roles, "how many roles the frameworks are in")
	return cmd
}

func timeQuotas(ctx context.Context, agents, frameworks, roles int) ([]float64, error) {
	all, without, err := benchCluster(agents, frameworks, roles)
	if err != nil {
		return nil, err
	}
	of := func(n int) map[string]float64 {
		return map[string]float64{"cpus": float64(n) * all[0].Total.Amount("cpus").Float(), "mem": float64(n) * all[0].Total.Amount("mem").Float()}
	}
	quotas := quota.Set{}
	for i := range roles {
		if quotas[fmt.Sprintf("role-%02d", i)], err = quota.New(of(agents/roles/2), of(2*agents/roles+1)); err != nil {
			return nil, err
		}
	}
	with := allocator.Snapshot{Updates: append([]allocator.Update{allocator.QuotaChanged{Quotas: quotas}}, without.Updates...)}
	return alternate([]allocator.Snapshot{without, with}, func(int) (func(allocator.Snapshot) error, error) {
		p, err := newInProcess()
		return func(s allocator.Snapshot) error { return p.begin(ctx, s, agents) }, err
	})
}
