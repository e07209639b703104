// Package version has the version of this build and of the Mesos API that it implements. It must not import other
// packages of the host.
package version

import (
	"runtime/debug"
	"strings"
)

// Mesos is the version of Apache Mesos whose API we implement. Clients read it from /version to decide which features
// they can use, so it must have only numbers and dots.
const Mesos = "1.12.0"

// Source is the version of this source code and of its SDK: the latest release, or the release being prepared. The
// Makefile reads this line.
const Source = "v0.4.0"

const sdkModule = "github.com/mezzo-cluster/mezzo/sdk"

// version is set by the linker.
var version string

// Mezzo returns the version of this build. It uses the version that the linker set, or else the module version that `go
// install` downloaded. Any other build may contain local changes, so its version is Source with "-dev" appended.
func Mezzo() string {
	if version != "" {
		return version
	}
	return mezzoOf(buildInfo())
}

func mezzoOf(info *debug.BuildInfo) string {
	if info.Main.Sum == "" {
		return Source + "-dev"
	}
	// In a repository without tags, Go gives each commit the pseudo-version v0.0.0-TIME-HASH.
	if commit, untagged := strings.CutPrefix(info.Main.Version, "v0.0.0-"); untagged {
		return Source + "-dev." + commit
	}
	return info.Main.Version
}

// Number returns Source without its "v". The shipped plugins report it as their own version.
func Number() string { return strings.TrimPrefix(Source, "v") }

// SDK returns the SDK version that new plugins should require: the version that `go install` downloaded for this build, or else Source.
func SDK() string { return sdkOf(buildInfo()) }

func sdkOf(info *debug.BuildInfo) string {
	for _, m := range info.Deps {
		if m.Path == sdkModule && m.Sum != "" {
			return m.Version
		}
	}
	return Source
}

func buildInfo() *debug.BuildInfo {
	if info, ok := debug.ReadBuildInfo(); ok {
		return info
	}
	return &debug.BuildInfo{}
}

// Revision returns the commit that this build was made from, or "" if it is unknown.
func Revision() string {
	for _, s := range buildInfo().Settings {
		if s.Key == "vcs.revision" {
			return s.Value
		}
	}
	return ""
}
