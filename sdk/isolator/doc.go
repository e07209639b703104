// Package isolator is the contract of isolator plugins, which confine containers and measure them.
//
// An [Isolator] needs only one method: Prepare, which says how to start a container. Everything else is optional. If a
// plugin also has the methods of [Cleaner], [Confiner], [Watcher], [Updater], [UsageReader], [StatusReader], [Contributor],
// [Launcher], [Execer] or [Attacher], it gets those calls, too. Package serve finds out which ones it has. A launcher
// declares each further [Ability] itself.
//
// An agent calls its isolators in the order of its configuration, and cleans up in reverse order. These are the calls for
// one container:
//
//	Prepare  before anything runs: create what the container needs, and return a Plan
//	Isolate  the first process exists, but the command hasn't started
//	Watch, Update, Usage, Status  while the container runs
//	Cleanup  nothing is running any more, or the container never started: undo everything
//
// Don't keep state only in memory, because the plugin can be killed at any time. If you need something to find a container's
// resources again, put it into the Handle that Prepare returns. The agent saves it and passes it to all later calls, even
// after a restart. Calls can be repeated; the second one finds the work done and returns the same answer. Return errors of
// package sdk: the agent counts all others as bugs of the plugin.
//
// The terms are those of the OCI runtime specification. The package imports only the standard library and sdk/resource.
//
// Agents of this release never call Status, call Exec only on Windows, and list only persistent volumes in a Spec.
package isolator
