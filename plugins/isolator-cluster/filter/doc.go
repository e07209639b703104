// Package filter keeps the nftables rules of the cluster network: who reaches whom, forwarded ports, and masquerading.
//
// Each agent has one table. Its rules are fixed, and containers and blocks are elements of its sets, so a launch is one
// small transaction. The table outlives the plugin. rules.go has the rules, and contents.go the elements.
//
// A forwarded port must not let tasks around the isolation, but the port's machine can't tell who opened a connection
// on another machine. So every agent gives its tasks' packets to other agents an unusual IP TTL, and doesn't forward
// connections that arrive with it. Routers only count that field down, whereas some clear DSCP, and a range of source
// ports would limit the number of connections.
//
// A container may use its own team's forwarded ports, so the first packet of its flow to another agent also carries a
// tag that identifies its team; see tag.go.
//
// It may import the SDK, internal/container/clusternet and plugins/internal.
package filter
