// Package serve turns a plugin into a program. The main function only calls the function for its kind, such as
// Allocator or Volume, with the plugin's name, version and constructor.
//
//	func main() { serve.Allocator("binpack", "0.1.0", New) }
//
// The constructor is called once per process. It gets the operator's configuration, decoded into the plugin's own
// struct. The struct's tags define the schema that the host checks the configuration against:
//
//	type Config struct {
//		MaxUsed float64       `config:"max_used" default:"0.9" min:"0" max:"1" doc:"Leave fuller agents alone."`
//		Mode    string        `config:"mode" enum:"spread,pack" default:"pack" doc:"How to choose an agent."`
//		Token   string        `config:"token,required,sensitive" doc:"The service's access token."`
//		Every   time.Duration `config:"every" default:"1m30s" doc:"How often to look."`
//		Limit   sdk.Bytes     `config:"limit" default:"64MiB" doc:"The most to keep."`
//		Rules   []Rule        `config:"rule" doc:"A rule. The first match counts."` // blocks
//	}
//
// Numbers have int or float types, lists are slices, and maps have string keys. A struct is a block, a slice of structs
// is a repeated block, and a map of structs is a labeled block (label:"..." names the label). With the option object, a
// struct is the value of an attribute instead. A pointer is nil if the operator sets nothing. pattern:"..." is a
// regular expression that must match the whole string.
//
// A plugin of any kind gets shared documents if its type implements document.Reader.
//
// The package does what all plugins need. It describes the plugin and checks its configuration. It rejects calls before
// the plugin is configured and while it drains. It answers a repeated operation with the first answer, turns panics into
// errors, passes the host's deadlines on, and ends the process when the host is gone. No other package of the SDK uses
// go-plugin.
package serve
