package plugin

import (
	"errors"
	"fmt"

	"google.golang.org/grpc/status"

	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/proto/convert/errorconv"
)

// ErrDown is returned by calls while no process of the plugin answers. Its code is sdk.Unavailable.
var ErrDown = errors.New("the plugin is down")

// ErrInUse is returned by Start if another host uses the same runtime folder.
var ErrInUse = errors.New("another mezzo runs with the same configuration")

// ErrNoPlugin is returned for a plugin that the host wasn't started with.
var ErrNoPlugin = errors.New("the daemon runs no such plugin; restart it to add or remove plugins")

// plain returns the error of a call without gRPC's prefix.
func plain(err error) error {
	s, ok := status.FromError(err)
	if !ok {
		return err
	}
	return fmt.Errorf("%s (%s)", s.Message(), s.Code())
}

// Wrap converts the error of a call through Conn to an *sdk.Error that begins with the plugin's name, such as
// `allocator "drf": `. It returns nil for nil.
func (p *Plugin) Wrap(err error) error {
	if err == nil {
		return nil
	}
	if errors.Is(err, ErrDown) {
		return &sdk.Error{Code: sdk.Unavailable, Err: fmt.Errorf("%s: %w", p, err)}
	}
	err = errorconv.FromStatus(err)
	return &sdk.Error{Code: sdk.CodeOf(err), Err: fmt.Errorf("%s: %w", p, err)}
}

// Bug counts an answer that breaks the contract, and returns an error that describes it. The error's code is
// sdk.Unknown.
func (p *Plugin) Bug(format string, args ...any) error {
	p.CountBug()
	return sdk.Errorf(sdk.Unknown, "%s: the plugin breaks its contract: %w", p, fmt.Errorf(format, args...))
}

// CountBug counts an answer that breaks the contract.
func (p *Plugin) CountBug() { p.metrics.bug() }

// Check returns the error of a call like Wrap. If the call succeeded but its answer is invalid, Check reports that like Bug.
func (p *Plugin) Check(err, invalid error) error {
	if err == nil && invalid != nil {
		return p.Bug("%w", invalid)
	}
	return p.Wrap(err)
}
