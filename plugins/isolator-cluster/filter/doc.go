// Package filter maintains the cluster network's nftables rules: isolation, forwarded ports, and masquerading.
//
// Each agent has one table, which outlives the plugin. The rules (rules.go) are fixed, and containers and blocks are
// elements of the table's sets (contents.go), so a launch is one small transaction.
//
// Tasks must not be able to bypass isolation through a forwarded port, but the port's machine can't tell who opened a
// remote connection. So every agent sets an unusual IP TTL on its tasks' packets to other agents, and doesn't forward
// connections that arrive with that TTL. The TTL works as a marker because routers only decrement it. DSCP wouldn't
// work, since some routers clear it, and a range of source ports would limit the number of connections.
//
// A container may use its own team's forwarded ports. So when it opens a flow to another agent, the first packet also
// carries a tag that identifies the team; see tag.go.
//
// Inside a team, private networks limit who reaches whom; see zone.go.
//
// The package may import the SDK, internal/container/clusternet and plugins/internal.
package filter
