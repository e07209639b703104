// Package config reads Mezzo's HCL files into typed settings.
//
// A configuration is a file, or all *.hcl files in a folder. Each file has at most one master, one agent and one log block,
// and any number of plugin, variable and locals blocks. A later file overrides single settings of earlier ones. `mezzo local`
// needs a configuration with a master and an agent. All errors are
// reported together, each with its position and source line, and with a suggestion for misspelled names.
//
// The config block of a plugin isn't checked until the plugin has sent its schema. [Plugin.JSON] then checks the block
// and converts it to the JSON that the plugin receives.
//
// The package may import the HCL libraries, internal/encoding/hclfile and the SDK's plain types, and nothing else of the host.
package config
