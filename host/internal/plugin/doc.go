// Package plugin finds, verifies, starts, configures, monitors, restarts and replaces plugins.
//
// A [Host] holds the plugins of one daemon. Each [Plugin] has at most one active process. The host starts it from the
// exact file that it verified, asks it to describe itself, and configures it. [Plugin.Conn] then sends each call to
// whatever process is current. A process that ends is restarted after a back-off; one that stops answering is killed
// first. [Host.Reload] replaces a process without losing a call, and [Plugin.RunVersion] does that for rollouts. If the files on disk
// stop working, restarts use the last good program and configuration. The subpackages allocator, authorizer, isolator and
// volume implement the larger plugin contracts. Files in this package, such as loggerv1.go, implement the small ones.
//
// A process that reads shared documents gets them from [Options.Documents] before any other call, and then follows their changes.
//
// This is the only package of the host that uses hashicorp/go-plugin, and it does so only for the handshake and the
// connection. The plugins' programs are started by package process.
package plugin
