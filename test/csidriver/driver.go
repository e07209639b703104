//go:build linux

// Package csidriver is a small CSI driver for tests. Its volumes are in memory.
package csidriver

import (
	"context"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"sync"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"golang.org/x/sys/unix"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// Name is what the driver calls itself.
const Name = "tmpfs.csi.example.com"

// Driver implements the three services of CSI.
type Driver struct {
	csi.UnimplementedIdentityServer
	csi.UnimplementedControllerServer
	csi.UnimplementedNodeServer

	// Attaches says that volumes must be attached before they are staged. Set it before Serve.
	Attaches bool
	// NeedsTarget says that the driver neither creates nor removes target paths, against the specification.
	NeedsTarget bool

	mu        sync.Mutex
	attached  map[string]bool
	volumes   map[string]int64                         // sizes by ID, which is also the name
	published map[string]*csi.NodePublishVolumeRequest // by target path
	calls     []string
}

// New returns a driver that has some volumes. With "*" it has all.
func New(volumes ...string) *Driver {
	d := &Driver{volumes: map[string]int64{}, attached: map[string]bool{}, published: map[string]*csi.NodePublishVolumeRequest{}}
	for _, v := range volumes {
		d.volumes[v] = 1 << 20
	}
	return d
}

// Serve answers calls on a Unix socket until stop is called.
func (d *Driver) Serve(socket string) (stop func(), err error) {
	l, err := net.Listen("unix", socket)
	if err != nil {
		return nil, err
	}
	s := grpc.NewServer(grpc.UnaryInterceptor(func(ctx context.Context, r any, info *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.calls = append(d.calls, filepath.Base(info.FullMethod))
		return handle(ctx, r)
	}))
	csi.RegisterIdentityServer(s, d)
	csi.RegisterControllerServer(s, d)
	csi.RegisterNodeServer(s, d)
	go s.Serve(l) //nolint:errcheck // it ends with stop
	return s.Stop, nil
}

// Hold makes calls wait until release is called.
func (d *Driver) Hold() (release func()) {
	d.mu.Lock()
	return sync.OnceFunc(d.mu.Unlock)
}

// Calls returns the names of the calls that mount and unmount volumes, in order.
func (d *Driver) Calls() []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(d.calls), func(name string) bool {
		return !slices.Contains([]string{"NodeStageVolume", "NodePublishVolume", "NodeUnpublishVolume", "NodeUnstageVolume"}, name)
	})
}

// missing returns an error if one of the fields is empty, and another if the volume doesn't exist.
func (d *Driver) missing(id string, fields ...bool) error {
	if id == "" || slices.Contains(fields, false) {
		return status.Error(codes.InvalidArgument, "a required field is missing")
	}
	_, all := d.volumes["*"]
	if _, ok := d.volumes[id]; !ok && !all {
		return status.Errorf(codes.NotFound, "there is no volume %q", id)
	}
	return nil
}

// GetPluginInfo implements csi.IdentityServer.
func (*Driver) GetPluginInfo(context.Context, *csi.GetPluginInfoRequest) (*csi.GetPluginInfoResponse, error) {
	return &csi.GetPluginInfoResponse{Name: Name, VendorVersion: "1"}, nil
}

// GetPluginCapabilities implements csi.IdentityServer.
func (*Driver) GetPluginCapabilities(context.Context, *csi.GetPluginCapabilitiesRequest) (*csi.GetPluginCapabilitiesResponse, error) {
	return &csi.GetPluginCapabilitiesResponse{Capabilities: []*csi.PluginCapability{{Type: &csi.PluginCapability_Service_{
		Service: &csi.PluginCapability_Service{Type: csi.PluginCapability_Service_CONTROLLER_SERVICE},
	}}}}, nil
}

// Probe implements csi.IdentityServer.
func (*Driver) Probe(context.Context, *csi.ProbeRequest) (*csi.ProbeResponse, error) {
	return &csi.ProbeResponse{}, nil
}

// ControllerGetCapabilities implements csi.ControllerServer.
func (d *Driver) ControllerGetCapabilities(context.Context, *csi.ControllerGetCapabilitiesRequest) (*csi.ControllerGetCapabilitiesResponse, error) {
	all := &csi.ControllerGetCapabilitiesResponse{}
	add := func(t csi.ControllerServiceCapability_RPC_Type) {
		all.Capabilities = append(all.Capabilities, &csi.ControllerServiceCapability{Type: &csi.ControllerServiceCapability_Rpc{Rpc: &csi.ControllerServiceCapability_RPC{Type: t}}})
	}
	add(csi.ControllerServiceCapability_RPC_CREATE_DELETE_VOLUME)
	if d.Attaches {
		add(csi.ControllerServiceCapability_RPC_PUBLISH_UNPUBLISH_VOLUME)
	}
	return all, nil
}

// CreateVolume implements csi.ControllerServer.
func (d *Driver) CreateVolume(_ context.Context, r *csi.CreateVolumeRequest) (*csi.CreateVolumeResponse, error) {
	size, known := d.volumes[r.GetName()]
	switch {
	case r.GetName() == "" || len(r.GetVolumeCapabilities()) == 0:
		return nil, status.Error(codes.InvalidArgument, "a required field is missing")
	case !known:
		size = max(r.GetCapacityRange().GetRequiredBytes(), 1<<20)
		d.volumes[r.GetName()] = size
	case size < r.GetCapacityRange().GetRequiredBytes():
		return nil, status.Error(codes.AlreadyExists, "the volume has another size")
	}
	return &csi.CreateVolumeResponse{Volume: &csi.Volume{VolumeId: r.GetName(), CapacityBytes: size}}, nil
}

// DeleteVolume implements csi.ControllerServer.
func (d *Driver) DeleteVolume(_ context.Context, r *csi.DeleteVolumeRequest) (*csi.DeleteVolumeResponse, error) {
	if r.GetVolumeId() == "" {
		return nil, status.Error(codes.InvalidArgument, "volume_id is missing")
	}
	if d.attached[r.GetVolumeId()] {
		return nil, status.Error(codes.FailedPrecondition, "the volume is attached")
	}
	delete(d.volumes, r.GetVolumeId())
	return &csi.DeleteVolumeResponse{}, nil
}

// ValidateVolumeCapabilities implements csi.ControllerServer.
func (d *Driver) ValidateVolumeCapabilities(_ context.Context, r *csi.ValidateVolumeCapabilitiesRequest) (*csi.ValidateVolumeCapabilitiesResponse, error) {
	if err := d.missing(r.GetVolumeId(), len(r.GetVolumeCapabilities()) > 0); err != nil {
		return nil, err
	}
	return &csi.ValidateVolumeCapabilitiesResponse{Confirmed: &csi.ValidateVolumeCapabilitiesResponse_Confirmed{VolumeCapabilities: r.GetVolumeCapabilities()}}, nil
}

// NodeGetCapabilities implements csi.NodeServer.
func (*Driver) NodeGetCapabilities(context.Context, *csi.NodeGetCapabilitiesRequest) (*csi.NodeGetCapabilitiesResponse, error) {
	return &csi.NodeGetCapabilitiesResponse{Capabilities: []*csi.NodeServiceCapability{{Type: &csi.NodeServiceCapability_Rpc{
		Rpc: &csi.NodeServiceCapability_RPC{Type: csi.NodeServiceCapability_RPC_STAGE_UNSTAGE_VOLUME},
	}}}}, nil
}

// NodeGetInfo implements csi.NodeServer.
func (*Driver) NodeGetInfo(context.Context, *csi.NodeGetInfoRequest) (*csi.NodeGetInfoResponse, error) {
	return &csi.NodeGetInfoResponse{NodeId: "node"}, nil
}

// NodeStageVolume mounts the volume.
func (d *Driver) NodeStageVolume(_ context.Context, r *csi.NodeStageVolumeRequest) (*csi.NodeStageVolumeResponse, error) {
	if err := d.missing(r.GetVolumeId(), r.GetStagingTargetPath() != "", r.GetVolumeCapability() != nil); err != nil {
		return nil, err
	}
	if d.Attaches && r.GetPublishContext()["node"] != "node" {
		return nil, status.Error(codes.FailedPrecondition, "the volume is not attached")
	}
	if key := r.GetVolumeContext()["needs"]; key != "" && r.GetSecrets()[key] == "" {
		return nil, status.Errorf(codes.Unauthenticated, "the secret %q is missing", key)
	}
	if mounted(r.GetStagingTargetPath()) {
		return &csi.NodeStageVolumeResponse{}, nil
	}
	err := unix.Mount("csi", r.GetStagingTargetPath(), "tmpfs", 0, fmt.Sprintf("size=%d", max(d.volumes[r.GetVolumeId()], 1<<20)))
	return &csi.NodeStageVolumeResponse{}, err
}

// NodeUnstageVolume implements csi.NodeServer.
func (d *Driver) NodeUnstageVolume(_ context.Context, r *csi.NodeUnstageVolumeRequest) (*csi.NodeUnstageVolumeResponse, error) {
	if err := d.missing(r.GetVolumeId(), r.GetStagingTargetPath() != ""); err != nil {
		return nil, err
	}
	if !mounted(r.GetStagingTargetPath()) {
		return &csi.NodeUnstageVolumeResponse{}, nil
	}
	return &csi.NodeUnstageVolumeResponse{}, unix.Unmount(r.GetStagingTargetPath(), 0)
}

// mounted reports whether a tmpfs is mounted at a path.
func mounted(path string) bool {
	var here, above unix.Stat_t
	return unix.Stat(path, &here) == nil && unix.Stat(filepath.Dir(path), &above) == nil && here.Dev != above.Dev
}

// Capacity is how many bytes all volumes can have together.
const Capacity = 100 << 20

// GetCapacity implements csi.ControllerServer.
func (d *Driver) GetCapacity(context.Context, *csi.GetCapacityRequest) (*csi.GetCapacityResponse, error) {
	left := int64(Capacity)
	for _, size := range d.volumes {
		left -= size
	}
	return &csi.GetCapacityResponse{AvailableCapacity: max(left, 0)}, nil
}

// ListVolumes implements csi.ControllerServer.
func (d *Driver) ListVolumes(context.Context, *csi.ListVolumesRequest) (*csi.ListVolumesResponse, error) {
	all := &csi.ListVolumesResponse{}
	for id, size := range d.volumes {
		all.Entries = append(all.Entries, &csi.ListVolumesResponse_Entry{Volume: &csi.Volume{VolumeId: id, CapacityBytes: size}})
	}
	return all, nil
}

// ControllerPublishVolume implements csi.ControllerServer.
func (d *Driver) ControllerPublishVolume(_ context.Context, r *csi.ControllerPublishVolumeRequest) (*csi.ControllerPublishVolumeResponse, error) {
	d.attached[r.GetVolumeId()] = true
	return &csi.ControllerPublishVolumeResponse{PublishContext: map[string]string{"node": r.GetNodeId()}}, nil
}

// ControllerUnpublishVolume implements csi.ControllerServer.
func (d *Driver) ControllerUnpublishVolume(_ context.Context, r *csi.ControllerUnpublishVolumeRequest) (*csi.ControllerUnpublishVolumeResponse, error) {
	delete(d.attached, r.GetVolumeId())
	return &csi.ControllerUnpublishVolumeResponse{}, nil
}
