// Package allocator connects the master to an allocator plugin. It sends the plugin a snapshot of the cluster and then
// updates, without ever blocking the master's loop, and passes the plugin's proposals on to the master. Each version of
// the contract has its own file.
package allocator
