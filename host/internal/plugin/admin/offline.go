package admin

import (
	"context"
	"errors"
	"fmt"

	"google.golang.org/protobuf/encoding/protojson"

	"github.com/mezzo-cluster/mezzo/host/internal/artifact"
	"github.com/mezzo-cluster/mezzo/host/internal/config"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin/process"
	pluginv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/plugin/v1"
)

// ValidateOffline checks the plugins' config blocks against the lock file, without the plugins. It can't find errors
// that only a plugin knows about, such as a policy that doesn't compile. A plugin whose version comes from the cluster's file
// is checked against its signed statement instead.
func ValidateOffline(ctx context.Context, s *config.Settings) (checked int, err error) {
	specs, err := AllSpecs(s)
	if err != nil {
		return 0, err
	}
	var errs []error
	for _, spec := range specs {
		errs = append(errs, checkSchema(ctx, s, spec))
	}
	return len(specs), errors.Join(errs...)
}

func checkSchema(ctx context.Context, s *config.Settings, spec plugin.Spec) error {
	if spec.Source != nil && spec.Source.SignatureOnly {
		return checkSigned(ctx, spec)
	}
	locked, err := s.Locked(spec.Kind, spec.Name)
	if err != nil {
		return fmt.Errorf("%s: %w", spec, err)
	}
	return plugin.CheckOffline(spec, plugin.Description{
		Name: locked.Name, Version: locked.Version, Kinds: []string{spec.Kind}, Services: locked.Services,
		Capabilities: locked.Capabilities, Schema: locked.Schema, SHA256: locked.SHA256,
	})
}

// checkSigned checks a plugin against its vendor's signed statement, which must have a program for this machine.
func checkSigned(ctx context.Context, spec plugin.Spec) error {
	d, st, err := DescribeSigned(ctx, spec)
	if err == nil {
		_, err = st.Choose(artifact.Machine)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", spec, err)
	}
	return plugin.CheckOffline(spec, *d)
}

// CheckPrograms is like ValidateOffline, but also checks that this machine has or can fetch each plugin's program. It starts none.
func CheckPrograms(ctx context.Context, s *config.Settings) error {
	specs, err := AllSpecs(s)
	errs := []error{err}
	for _, spec := range specs {
		errs = append(errs, checkProgram(ctx, s, spec))
	}
	return errors.Join(errs...)
}

func checkProgram(ctx context.Context, s *config.Settings, spec plugin.Spec) error {
	if spec.Source != nil {
		return checkSigned(ctx, spec)
	}
	binary, err := process.OpenBinary(spec.Binary, spec.SHA256)
	if err != nil {
		return fmt.Errorf("%s: %w", spec, err)
	}
	defer binary.Close()
	if locked, _ := s.Locked(spec.Kind, spec.Name); locked.SHA256 != spec.SHA256 {
		return nil // the block has a checksum of its own, and only the program knows its schema
	}
	return checkSchema(ctx, s, spec)
}

// DescribeSigned returns the description of a plugin with a source, and the signed statement that it comes from.
func DescribeSigned(ctx context.Context, spec plugin.Spec) (*plugin.Description, *artifact.Statement, error) {
	st, err := spec.Source.Statement(ctx, spec.Version)
	if err != nil {
		return nil, nil, fmt.Errorf("fetch %w", err)
	}
	d := &plugin.Description{
		Name: st.Name, Version: st.Version, Kinds: st.Kinds, Services: st.Services, Capabilities: st.Capabilities, Schema: &pluginv1.Block{},
	}
	if err := (protojson.UnmarshalOptions{DiscardUnknown: true}).Unmarshal(st.Schema, d.Schema); err != nil {
		return nil, nil, fmt.Errorf("read its schema: %w", err)
	}
	return d, st, nil
}
