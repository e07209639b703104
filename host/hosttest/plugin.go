package hosttest

import (
	"github.com/mezzo-cluster/mezzo/host/internal/plugin"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin/authorizer"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin/cgroup"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin/isolator"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin/process"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin/report"
)

// Aliases that let the Windows tests start and manage plugins.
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

// Aliases that let the Windows tests start and manage plugins.
const (
	PluginStrict = plugin.Strict
	PluginReady  = report.Ready
)

// Aliases that let the Windows tests start and manage plugins.
var (
	NewPluginHost = plugin.New
	NewAuthorizer = authorizer.New
	ErrChecksum   = process.ErrChecksum
	NewProcess    = process.New
	OpenBinary    = process.OpenBinary
	NewIsolator   = isolator.New
)
