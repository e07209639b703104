// Package usage records the resource-hours of roles, principals and frameworks in the allocator's shared documents.
//
// A Recorder has no clock and does no I/O. Its caller passes the time, the cluster's updates and the documents in, and writes the changes
// that come out. Package drf is that caller in the plugin, and a simulator can be another. These are the documents:
//
//	usage/checkpoint     the time of the last write, and what was in use then
//	usage/periods/START  the resource-hours of one hour, day or month
//	usage/month          the totals of each role in the current month, for policies
//
// Each write replaces the checkpoint. So a leader that hasn't seen an earlier write gets a conflict, and no time is counted twice.
//
// The package imports the SDK and package ledger.
package usage
