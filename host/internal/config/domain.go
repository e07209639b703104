package config

import (
	"github.com/hashicorp/hcl/v2"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// checkDomain checks the attributes of a fault domain.
func checkDomain(block *hcl.Block, region, zone string) hcl.Diagnostics {
	if (region == "") == (zone == "") {
		return nil
	}
	return hcl.Diagnostics{mistake(block.DefRange, "Incomplete fault domain", "Set both region and zone, or neither.")}
}

// Domain returns a fault domain as a message, or nil if there is none.
func Domain(region, zone string) *mesos.DomainInfo {
	if region == "" {
		return nil
	}
	return &mesos.DomainInfo{FaultDomain: &mesos.DomainInfo_FaultDomain{
		Region: &mesos.DomainInfo_FaultDomain_RegionInfo{Name: &region}, Zone: &mesos.DomainInfo_FaultDomain_ZoneInfo{Name: &zone},
	}}
}
