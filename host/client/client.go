// Package client is the HTTP client of the mezzo command. It makes operator calls, runs tasks, reads event streams, and reads
// files on agents. Its errors say what the user can do.
//
// It mostly uses Mesos's API, in protobuf. It may import the SDK, and nothing of the host.
package client

import "github.com/mezzo-cluster/mezzo/sdk/leader"

// Client connects to the leading master of a cluster, and to agents. It is safe for concurrent use.
type Client struct {
	*leader.Client
	// ByID makes the Find methods match only whole IDs. Otherwise, a tenant can make any ID ambiguous by using it as a name.
	ByID bool
}
