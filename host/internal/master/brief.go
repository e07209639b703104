package master

import (
	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// A framework's description can take megabytes, and can grow after its tasks were launched. If agents were charged for all of it, a tenant
// could make the master refuse them. So once agents have used a certain share of their budget, the master keeps only a brief description of
// each large framework that they report. The framework sends the full one when it subscribes.
const (
	// briefSize is the maximum size of a brief description in a report, unless an agent has made up a very long principal.
	briefSize = 8 << 10
	// Descriptions are kept in full until 1/fullShare of the budget is used.
	fullShare = 8
	// maxReportedFramework is the longest description that is kept. It's more than a call may have, because masters add fields such as the original user.
	maxReportedFramework = 2 * linkv1.MaxFramework
)

// decodeFramework returns the report entry for a description, or nil if it's malformed. One that is too long is only shortened: without it, the
// framework's tasks would count toward no quota.
func decodeFramework(data []byte) *reportedFramework {
	info := &mesos.FrameworkInfo{}
	if decodeReported(data, info) != nil || validateID(info.GetId().GetValue()) != nil {
		return nil
	}
	rf := readFramework(info, data)
	if rf.size > briefSize {
		brief := linkv1.Brief(info)
		rf.brief = readFramework(brief, encode(brief))
	}
	if len(data) > maxReportedFramework {
		rf = rf.brief
	}
	if len(rf.encoded) > maxReportedFramework { // only a forged principal can be this long
		return nil
	}
	return rf
}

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
