//go:build linux

package csidriver

import (
	"context"
	"errors"
	"os"
	"strings"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"golang.org/x/sys/unix"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
)

// NodePublishVolume mounts the staged volume at the target path. It handles repeated calls as the CSI specification requires.
func (d *Driver) NodePublishVolume(_ context.Context, r *csi.NodePublishVolumeRequest) (*csi.NodePublishVolumeResponse, error) {
	if err := d.missing(r.GetVolumeId(), r.GetStagingTargetPath() != "", r.GetTargetPath() != "", r.GetVolumeCapability() != nil); err != nil {
		return nil, err
	}
	for target, earlier := range d.published {
		switch {
		case earlier.GetStagingTargetPath() != r.GetStagingTargetPath() || !mounted(target): // skip other volumes and other test machines
		case target != r.GetTargetPath():
			if !strings.HasPrefix(r.GetVolumeCapability().GetAccessMode().GetMode().String(), "MULTI_NODE_") {
				return nil, status.Error(codes.FailedPrecondition, "the volume is published at another path")
			}
		case earlier.GetReadonly() != r.GetReadonly() || !proto.Equal(earlier.GetVolumeCapability(), r.GetVolumeCapability()):
			return nil, status.Error(codes.AlreadyExists, "the volume is published there with other arguments")
		}
	}
	if mounted(r.GetTargetPath()) {
		return &csi.NodePublishVolumeResponse{}, nil
	}
	if !d.NeedsTarget {
		if err := os.Mkdir(r.GetTargetPath(), 0o755); err != nil && !errors.Is(err, os.ErrExist) { // the caller must create the parent folder
			return nil, err
		}
	}
	err := unix.Mount(r.GetStagingTargetPath(), r.GetTargetPath(), "", unix.MS_BIND, "")
	if err == nil && r.GetReadonly() {
		err = unix.Mount("", r.GetTargetPath(), "", unix.MS_BIND|unix.MS_REMOUNT|unix.MS_RDONLY, "")
	}
	d.published[r.GetTargetPath()] = r
	return &csi.NodePublishVolumeResponse{}, err
}

// NodeUnpublishVolume implements csi.NodeServer.
func (d *Driver) NodeUnpublishVolume(_ context.Context, r *csi.NodeUnpublishVolumeRequest) (*csi.NodeUnpublishVolumeResponse, error) {
	if err := d.missing(r.GetVolumeId(), r.GetTargetPath() != ""); err != nil {
		return nil, err
	}
	if mounted(r.GetTargetPath()) {
		if err := unix.Unmount(r.GetTargetPath(), 0); err != nil {
			return nil, err
		}
	}
	if delete(d.published, r.GetTargetPath()); d.NeedsTarget {
		return &csi.NodeUnpublishVolumeResponse{}, nil
	}
	return &csi.NodeUnpublishVolumeResponse{}, os.RemoveAll(r.GetTargetPath())
}
