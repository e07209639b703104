// Package version has the version of this build and of the Mesos API that it implements. It must not import other
// packages of the host.
package version

import "runtime/debug"

// Mesos is the version of Apache Mesos whose API we implement. Clients read it from /version to decide which features
// they can use, so it must have only numbers and dots.
const Mesos = "1.12.0"

// Source is the version of this source code and of its SDK: that of the latest release, or of the one being prepared. The Makefile
// reads this line. CONTRIBUTING.md says what else changes with it.
const Source = "v0.1.0"

// version is set by the linker.
var version string

// Mezzo returns the version of this build: the one set by the linker, or else that of the module that `go install` downloaded.
// Other builds may have any changes, so they get Source with "-dev".
func Mezzo() string {
	if version != "" {
		return version
	}
	if info, ok := debug.ReadBuildInfo(); ok && info.Main.Sum != "" {
		return info.Main.Version
	}
	return Source + "-dev"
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
