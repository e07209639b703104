package master

import mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"

// A framework's description can take megabytes, and can grow after its tasks were launched. If agents were charged for all of it, a tenant
// could make the master refuse them. So once agents have used a certain share of their budget, the master keeps only a brief description of
// each large framework that they report. The framework sends the full one when it subscribes.
const (
	// briefSize is the maximum size of a brief description in a report, unless an agent has made up a very long principal.
	briefSize = 8 << 10
	// Descriptions are kept in full until 1/fullShare of the budget is used.
	fullShare = 8
)

// readFramework returns the report entry for a framework. data is info in encoded form.
func readFramework(info *mesos.FrameworkInfo, data []byte) *reportedFramework {
	return &reportedFramework{
		info:    &mesos.FrameworkInfo{Id: info.GetId(), Principal: info.Principal, FailoverTimeout: info.FailoverTimeout},
		encoded: data, size: sizeOf(info, nil) + len(data) + ownerSize(info.GetPrincipal()),
	}
}

// shorten replaces the frameworks in a chunk with their brief versions if the peer is short of room. In that case, it also doesn't charge
// frameworkOverhead for frameworks that the master already knows.
func (m *Master) shorten(peer string, chunk *report) {
	tight := peer != "" && m.usedBy(peer)+chunk.size > m.cfg.MaxAgentBytes/fullShare
	for i, rf := range chunk.frameworks {
		if tight && rf.brief != nil {
			chunk.frameworks[i], chunk.size = rf.brief, chunk.size+rf.brief.size-rf.size
		}
		if rf.brief = nil; tight && m.frameworks.tree.get(rf.info.GetId().GetValue()) != nil {
			chunk.size -= frameworkOverhead
		}
	}
}
