// Package allocator is the contract of allocator plugins, which decide which framework is offered which
// resources.
//
// The master owns the accounting. After a Reset it describes the whole cluster as Updates, and then sends
// further Updates as things change. The plugin proposes Allocations. The master checks each one against the
// current state and answers it: either accepted, with the ID of the offer it made, or refused, with the
// reason. So if a plugin lags behind or makes a mistake, the worst result is a refusal. It can never give
// out a resource twice.
//
// There are two ways to write an allocator:
//   - A Cycler has a single method, which is called again and again with the current state of the cluster.
//     This package keeps track of that state. FromCycler turns a Cycler into an Allocator.
//   - An Allocator receives the updates themselves and keeps whatever state it likes. Choose it if you need
//     speed on large clusters.
//
// An Allocator can have more abilities: see Rescinder, Lender, ShareReporter and Accountant.
//
// Package serve runs a Cycler or an Allocator as a plugin.
//
// Names are those of Mesos. All times are wall-clock times that the caller passes in; nothing in this
// package reads a clock. The package imports only the standard library and sdk/resource.
package allocator
