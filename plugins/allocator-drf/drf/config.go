package drf

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/cluster"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// Config is the plugin's config {} block.
type Config struct {
	FairnessExclude     []string      `config:"fairness_exclude" doc:"Names of resources that don't count towards shares, for example gpus."`
	AllocationInterval  time.Duration `config:"allocation_interval" default:"1s" doc:"How often declined resources are offered again. What tasks and launches leave, new agents, and frameworks that start wanting offers, don't have to wait for it. Declined resources aren't offered to the same framework again for at least this long."`
	MinAllocatable      string        `config:"min_allocatable" default:"cpus:0.01|mem:32" doc:"The minimum for an offer: one or more sets of quantities such as cpus:1;mem:32, separated by |. An offer must reach at least one set. If empty, there is no minimum."`
	FilterGPUResources  bool          `config:"filter_gpu_resources" default:"true" doc:"Offer agents that have GPUs only to frameworks with the capability GPU_RESOURCES."`
	RoleSorter          string        `config:"role_sorter" default:"drf" enum:"drf,random" doc:"The order of roles: drf for the smallest share first, or random for chances by weight."`
	FrameworkSorter     string        `config:"framework_sorter" default:"drf" enum:"drf,random" doc:"The order of the frameworks in a role: drf or random."`
	AgentRecoveryFactor *float64      `config:"agent_recovery_factor" min:"0" max:"1" doc:"If there are quotas, a new master makes no offers until this fraction of the agents is back. If it isn't set, the fraction is 0.8, and the master waits at most 15 seconds for the last of three or more agents."`
	RecoveryTimeout     time.Duration `config:"recovery_timeout" default:"10m" doc:"The longest time to wait for agent_recovery_factor."`
	Seed                uint64        `config:"seed" default:"0" min:"0" doc:"Seed for the random order in which agents are offered. 0 chooses a new seed at each start."`

	RecordUsage         bool               `config:"record_usage" doc:"Records resource-hours for 'mezzo usage' and for budgets."`
	UsageHalfLife       time.Duration      `config:"usage_half_life" doc:"If set, what a role has used in the past counts toward its share, and counts half as much after this long. It must be at least 1h, and needs record_usage."`
	UsagePolicyInterval time.Duration      `config:"usage_policy_interval" default:"1m" doc:"How often policies get the current month's usage. A role can start tasks for this long after it has spent its budget."`
	Prices              map[string]float64 `config:"prices" doc:"What an hour of each resource costs, such as { cpus = 0.03, gpus = 2 }. The prices of mem and disk are for one MB. Reports use the current prices, also for the past."`
	Currency            string             `config:"currency" doc:"The unit of the prices, such as USD."`
}

// DefaultConfig returns the configuration for an empty block.
func DefaultConfig() Config {
	return Config{
		AllocationInterval: time.Second, MinAllocatable: "cpus:0.01|mem:32", FilterGPUResources: true,
		RoleSorter: "drf", FrameworkSorter: "drf", RecoveryTimeout: 10 * time.Minute, UsagePolicyInterval: time.Minute,
	}
}

func (c Config) settings() (cluster.Settings, error) {
	s := cluster.Settings{Interval: c.AllocationInterval, FilterGPU: c.FilterGPUResources, FairnessExclude: c.FairnessExclude}
	s.RandomRoles, s.RandomFrameworks = c.RoleSorter == "random", c.FrameworkSorter == "random"
	if c.AllocationInterval <= 0 {
		return s, sdk.ConfigError(fmt.Errorf("must be greater than 0, not %s", c.AllocationInterval), "allocation_interval")
	}
	for i, name := range c.FairnessExclude {
		if strings.TrimSpace(name) == "" {
			return s, sdk.ConfigError(errors.New("name is empty"), "fairness_exclude", i)
		}
	}
	var err error
	if s.MinAllocatable, err = parseMinimum(c.MinAllocatable); err != nil {
		return s, sdk.ConfigError(err, "min_allocatable")
	}
	return s, c.checkUsage()
}

func (c Config) checkUsage() error {
	switch {
	case c.UsageHalfLife != 0 && c.UsageHalfLife < time.Hour:
		return sdk.ConfigError(fmt.Errorf("must be at least 1h, because usage is recorded by the hour, not %s", c.UsageHalfLife), "usage_half_life")
	case c.UsageHalfLife != 0 && !c.RecordUsage:
		return sdk.ConfigError(errors.New("needs record_usage = true"), "usage_half_life")
	case len(c.Prices) > 0 && !c.RecordUsage:
		return sdk.ConfigError(errors.New("needs record_usage = true"), "prices")
	case c.RecordUsage && c.UsagePolicyInterval < time.Second:
		return sdk.ConfigError(fmt.Errorf("must be at least 1s, not %s", c.UsagePolicyInterval), "usage_policy_interval")
	}
	for name, price := range c.Prices {
		if !(price >= 0) || math.IsInf(price, 0) {
			return sdk.ConfigError(fmt.Errorf("must be a number of at least 0, not %v", price), "prices", name)
		}
		if slices.Contains([]string{"cpu", "gpu", "memory"}, name) {
			return sdk.ConfigError(fmt.Errorf("the resources are called cpus, gpus and mem, not %s", name), "prices", name)
		}
	}
	return nil
}

// parseMinimum parses sets of quantities: cpus:0.01|mem:32.
func parseMinimum(text string) ([]resource.Quantities, error) {
	var sets []resource.Quantities
	if strings.TrimSpace(text) == "" {
		return nil, nil
	}
	for part := range strings.SplitSeq(text, "|") {
		q, err := resource.ParseQuantities(part)
		if err != nil {
			return nil, err
		}
		sets = append(sets, q)
	}
	return sets, nil
}
