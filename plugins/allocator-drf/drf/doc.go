// Package drf is an allocator that shares a cluster fairly between roles, and within each role between its
// frameworks. It uses dominant resource fairness: a framework's share is its largest fraction of any
// resource, and whoever has the smallest share gets the next offer. Roles form a tree. Weights entitle
// roles to larger shares, and quotas guarantee and limit what roles get.
//
// An Allocator is a state machine: its input is updates and the time, its output is what to offer. It has
// no clock and no goroutines, and its only randomness comes from a seed, so the same calls give the same
// results. It works incrementally. An update marks the agents it affects, a cycle only looks at marked
// agents, and roles and frameworks are kept in order as their shares change.
//
// Only an allocator from New has one goroutine, which writes the recorded usage to the shared documents.
//
// This package only takes the host's calls. Package cluster keeps the books, and share, quota, offer, request and preemption decide.
// Besides them, it imports only the standard library, the SDK and package usage.
package drf
