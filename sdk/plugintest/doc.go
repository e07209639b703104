// Package plugintest tests whether a plugin follows its contract. It starts the plugin's binary as a host does, makes
// calls, and reports what is wrong. Run it in your tests:
//
//	func TestConformance(t *testing.T) {
//		plugintest.Test(t, plugintest.Options{Kind: "allocator", Binary: "bin/allocator-binpack"})
//	}
//
// or on the command line, with `mezzo plugin verify BINARY`. Each check starts a new process. Besides the answers, the
// checks look at the plugin's output, its open files and what it leaves behind.
//
// The plugin runs as the current user. Isolators get containers with real processes, so most isolators need root. Names of
// containers, volumes and agents start with "kit-".
//
// For the unit tests of a plugin that reads or writes shared documents, [Store] takes the place of the host.
package plugintest
