package hosttest

import (
	"github.com/mezzo-cluster/mezzo/host/internal/plugin"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin/authorizer"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin/cgroup"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin/isolator"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin/process"
)

// The plugin host, for the tests on Windows.
//
//nolint:revive // the originals have the comments
type (
	PluginHost       = plugin.Host
	PluginOptions    = plugin.Options
	Plugin           = plugin.Plugin
	PluginSpec       = plugin.Spec
	CgroupLimits     = cgroup.Limits
	ProcessSpec      = process.Spec
	IsolatorIsolator = isolator.Isolator
)

// The plugin host, for the tests on Windows.
const (
	PluginStrict = plugin.Strict
	PluginReady  = plugin.Ready
)

// The plugin host, for the tests on Windows.
var (
	NewPluginHost = plugin.New
	NewAuthorizer = authorizer.New
	ErrChecksum   = process.ErrChecksum
	NewProcess    = process.New
	OpenBinary    = process.OpenBinary
	NewIsolator   = isolator.New
)
