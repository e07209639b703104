package config

// masterQuota returns the default of a master's max_principal_memory: a quarter of the memory that the process may use,
// and at least 64 MiB. The other three quarters are for other principals, agents and uncollected garbage.
func masterQuota(usable int64) int64 { return max(64, usable/4>>20) << 20 }

// agentQuota is like masterQuota, but for an agent. The quota is small, because the machine's memory is for the tasks.
func agentQuota(usable int64) int64 { return max(48, usable/256>>20) << 20 }
