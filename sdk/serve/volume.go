package serve

import (
	"context"
	"reflect"

	"google.golang.org/grpc"

	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/proto/convert/volumeconv"
	"github.com/mezzo-cluster/mezzo/sdk/proto/kind"
	volumev1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/volume/v1"
	"github.com/mezzo-cluster/mezzo/sdk/volume"
)

// Volume runs a volume plugin. It doesn't return. The driver may also be a volume.Provisioner, a volume.Manager and a volume.Copier.
func Volume[C any, T volume.Driver](name, version string, construct Constructor[C, T], opts ...Option) {
	server := &volumeServer{sequencer: newSequencer(volume.CheckName)}
	d := define(kind.Volume, name, version, construct, opts, func(v T) {
		server.driver = v
		server.disks, _ = any(v).(volume.Provisioner)
		server.manager, _ = any(v).(volume.Manager)
		server.copier, _ = any(v).(volume.Copier)
	})
	d.services = []string{volumev1.VolumeService_ServiceDesc.ServiceName}
	manages := reflect.TypeFor[T]().Implements(reflect.TypeFor[volume.Manager]())
	if manages {
		d.services = append(d.services, volumev1.ManagerService_ServiceDesc.ServiceName)
	}
	copies := reflect.TypeFor[T]().Implements(reflect.TypeFor[volume.Copier]())
	if copies {
		d.services = append(d.services, volumev1.CopyService_ServiceDesc.ServiceName)
	}
	if copies && reflect.TypeFor[T]().Implements(reflect.TypeFor[volume.Digester]()) {
		d.services = append(d.services, volumev1.DigestService_ServiceDesc.ServiceName)
	}
	if copies && reflect.TypeFor[T]().Implements(reflect.TypeFor[volume.Repacker]()) {
		d.services = append(d.services, volumev1.RepackService_ServiceDesc.ServiceName)
	}
	d.register = func(s *grpc.Server, _ *base) {
		volumev1.RegisterVolumeServiceServer(s, server)
		if manages {
			volumev1.RegisterManagerServiceServer(s, managerServer{s: server})
		}
		if copies {
			volumev1.RegisterCopyServiceServer(s, copyServer{s: server})
			volumev1.RegisterDigestServiceServer(s, copyServer{s: server})
			volumev1.RegisterRepackServiceServer(s, copyServer{s: server})
		}
	}
	run(d)
}

// volumeServer serves a volume driver.
type volumeServer struct {
	volumev1.UnimplementedVolumeServiceServer
	*sequencer
	driver  volume.Driver
	disks   volume.Provisioner // nil if the driver supplies none
	manager volume.Manager     // nil if the driver isn't one
	copier  volume.Copier      // nil if the driver isn't one
}

// Recover implements volumev1.VolumeServiceServer.
func (s *volumeServer) Recover(ctx context.Context, r *volumev1.RecoverRequest) (*volumev1.RecoverResponse, error) {
	return once(ctx, s.operations, "Recover", r.GetOperationId(), func(op *operation) (*volumev1.RecoverResponse, error) {
		unused, err := s.driver.Recover(op.ctx, volumeconv.RecoverRequestFromProto(r))
		return &volumev1.RecoverResponse{Unused: unused}, err
	})
}

// Mount implements volumev1.VolumeServiceServer.
func (s *volumeServer) Mount(ctx context.Context, r *volumev1.MountRequest) (*volumev1.MountResponse, error) {
	return inOrder(ctx, s.sequencer, r.GetVolume(), "Mount", r.GetOperationId(), func(ctx context.Context) (*volumev1.MountResponse, error) {
		m, err := s.driver.Mount(ctx, volumeconv.MountRequestFromProto(r))
		return &volumev1.MountResponse{Mounted: volumeconv.MountedToProto(m)}, err
	})
}

// Unmount implements volumev1.VolumeServiceServer.
func (s *volumeServer) Unmount(ctx context.Context, r *volumev1.UnmountRequest) (*volumev1.UnmountResponse, error) {
	return inOrder(ctx, s.sequencer, r.GetVolume(), "Unmount", r.GetOperationId(), func(ctx context.Context) (*volumev1.UnmountResponse, error) {
		return &volumev1.UnmountResponse{}, s.driver.Unmount(ctx, volumeconv.UnmountRequestFromProto(r))
	})
}

var errNoDisks = sdk.Errorf(sdk.Unimplemented, "this plugin only mounts volumes, and supplies no disks")

// ListStorage implements volumev1.VolumeServiceServer.
func (s *volumeServer) ListStorage(ctx context.Context, r *volumev1.ListStorageRequest) (*volumev1.ListStorageResponse, error) {
	if s.disks == nil {
		return nil, errNoDisks
	}
	found, err := s.disks.ListStorage(ctx, volumeconv.ListStorageRequestFromProto(r))
	return &volumev1.ListStorageResponse{Storage: volumeconv.StorageToProto(found)}, err
}

// CreateDisk implements volumev1.VolumeServiceServer.
func (s *volumeServer) CreateDisk(ctx context.Context, r *volumev1.CreateDiskRequest) (*volumev1.CreateDiskResponse, error) {
	if s.disks == nil {
		return nil, errNoDisks
	}
	return inOrder(ctx, s.sequencer, r.GetName(), "CreateDisk", r.GetOperationId(), func(ctx context.Context) (*volumev1.CreateDiskResponse, error) {
		d, err := s.disks.CreateDisk(ctx, volumeconv.CreateDiskRequestFromProto(r))
		return &volumev1.CreateDiskResponse{Disk: volumeconv.DiskToProto(d)}, err
	})
}

// DeleteDisk implements volumev1.VolumeServiceServer.
func (s *volumeServer) DeleteDisk(ctx context.Context, r *volumev1.DeleteDiskRequest) (*volumev1.DeleteDiskResponse, error) {
	if s.disks == nil {
		return nil, errNoDisks
	}
	return once(ctx, s.operations, "DeleteDisk", r.GetOperationId(), func(op *operation) (*volumev1.DeleteDiskResponse, error) {
		return &volumev1.DeleteDiskResponse{}, s.disks.DeleteDisk(op.ctx, volumeconv.DeleteDiskRequestFromProto(r))
	})
}

// managerServer serves a driver that is a volume.Manager.
type managerServer struct {
	volumev1.UnimplementedManagerServiceServer
	s *volumeServer
}

// ListVolumes implements volumev1.ManagerServiceServer.
func (m managerServer) ListVolumes(ctx context.Context, r *volumev1.ListVolumesRequest) (*volumev1.ListVolumesResponse, error) {
	found, err := m.s.manager.ListVolumes(ctx, volumeconv.ListVolumesRequestFromProto(r))
	response := &volumev1.ListVolumesResponse{}
	for _, info := range found {
		response.Volumes = append(response.Volumes, volumeconv.InfoToProto(info))
	}
	return response, err
}

// GrowVolume implements volumev1.ManagerServiceServer.
func (m managerServer) GrowVolume(ctx context.Context, r *volumev1.GrowVolumeRequest) (*volumev1.GrowVolumeResponse, error) {
	return inOrder(ctx, m.s.sequencer, r.GetVolume(), "GrowVolume", r.GetOperationId(), func(ctx context.Context) (*volumev1.GrowVolumeResponse, error) {
		return &volumev1.GrowVolumeResponse{}, m.s.manager.GrowVolume(ctx, volumeconv.GrowVolumeRequestFromProto(r))
	})
}

// DeleteVolume implements volumev1.ManagerServiceServer.
func (m managerServer) DeleteVolume(ctx context.Context, r *volumev1.DeleteVolumeRequest) (*volumev1.DeleteVolumeResponse, error) {
	return inOrder(ctx, m.s.sequencer, r.GetVolume(), "DeleteVolume", r.GetOperationId(), func(ctx context.Context) (*volumev1.DeleteVolumeResponse, error) {
		return &volumev1.DeleteVolumeResponse{}, m.s.manager.DeleteVolume(ctx, volumeconv.DeleteVolumeRequestFromProto(r))
	})
}
