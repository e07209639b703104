// Package process runs a plugin's program. It opens and verifies the binary, and starts exactly the file that it
// verified, with a minimal environment and without privileges. It collects the output, notices the process's end
// immediately, and kills everything that the process started.
//
// It imports only the standard library, golang.org/x and package cgroup. Package pluginhost adds the plugin protocol.
package process
