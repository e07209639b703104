// Package version has the version of this build and of the Mesos API that it implements. It must not import other
// packages of the host.
package version

import "runtime/debug"

// Mesos is the version of Apache Mesos whose API we implement. Clients read it from /version to decide which features
// they can use, so it must have only numbers and dots.
const Mesos = "1.12.0"

// version is set by the linker.
var version string

// Mezzo returns the version of this build: the one set by the linker, or else that of the Go module.
func Mezzo() string {
	if version != "" {
		return version
	}
	if info, ok := debug.ReadBuildInfo(); ok && info.Main.Version != "" && info.Main.Version != "(devel)" {
		return info.Main.Version
	}
	return "devel"
}

// Revision returns the commit that this build was made from, or "" if it is unknown.
func Revision() string {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return ""
	}
	for _, s := range info.Settings {
		if s.Key == "vcs.revision" {
			return s.Value
		}
	}
	return ""
}
