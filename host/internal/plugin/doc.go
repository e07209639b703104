// Package plugin finds, verifies, starts, configures, monitors, restarts and replaces plugins.
//
// A [Host] holds the plugins of one daemon. Each [Plugin] has at most one active process. The host starts it from the
// exact file that it verified, asks it to describe itself, and configures it. [Plugin.Conn] then sends each call to
// whatever process is current. A process that ends is restarted after a back-off; one that stops answering is killed
// first. [Host.Reload] replaces a process without losing a call, and [Plugin.RunVersion] does that for rollouts. If the files on disk
// stop working, restarts use the last good program and configuration. The packages allocator, authorizer, isolator and
// volume below this one implement the larger contracts, and files such as loggerv1.go the small ones.
//
// A process that reads shared documents gets them from [Options.Documents] before any other call, and then follows their changes.
//
// No other package of the host knows hashicorp/go-plugin, which is used only for the handshake and the connection.
// Package process runs programs.
package plugin
