// Package sdk has what all kinds of plugins share: the Host value that a plugin receives at start, and
// errors that tell the host what to do. Packages allocator, authorizer, isolator and volume define what
// each kind of plugin must implement. Package serve turns an implementation into a program.
//
// The package imports only the standard library and package document.
package sdk

import (
	"log/slog"

	"github.com/mezzo-cluster/mezzo/sdk/document"
)

// Host is what a plugin receives from the host in addition to its configuration. Plugins can't call the
// host, except to write shared documents.
type Host struct {
	// Logger writes to the host's log, under the plugin's name.
	Logger *slog.Logger
	// Instance is the plugin's name in the operator's configuration: the second label of its block.
	Instance string
	// DataDir is the absolute path of a directory that only this plugin uses. It's kept across restarts.
	DataDir string
	// ToolsOnly is set if the host needs only the plugin's tools, such as authorizer.PolicyTools. Data that
	// the plugin's decisions depend on may then be missing or invalid, and required attributes may be
	// unset.
	ToolsOnly bool
	// Warned receives what Warn is called with. Package serve sets it. A test of New can set it to see the
	// warnings.
	Warned func(error)
	// Documents writes the plugin's shared documents, as far as its document.Rights allow. It's nil if the plugin
	// isn't a document.Reader, or if the host has no documents for it.
	Documents document.Writer
}

// Warn tells the operator about a problem that doesn't prevent the plugin from starting, such as a
// deprecated value or a rule that never applies. The path is the same as in ConfigError; leave it out if
// the warning is about the whole configuration.
//
// Call it from New: the host then shows the warning next to the value in the operator's file, both when it
// checks the configuration and when it starts or reloads the plugin. Later warnings only go to the log.
// Warn is safe for concurrent use.
func (h Host) Warn(err error, path ...any) {
	if len(path) > 0 {
		err = ConfigError(err, path...)
	}
	switch {
	case h.Warned != nil:
		h.Warned(err)
	case h.Logger != nil:
		h.Logger.Warn("warning about the configuration", "warning", err.Error())
	}
}
