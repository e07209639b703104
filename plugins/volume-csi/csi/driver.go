//go:build linux

package csi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"github.com/mezzo-cluster/mezzo/plugins/internal/mount"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/volume"
)

// Config is the plugin's config block.
type Config struct {
	Drivers map[string]Settings `config:"driver" label:"name" doc:"A CSI driver. Its name is the one that the driver gives itself."`
}

// Settings is a driver block.
type Settings struct {
	Endpoint       string            `config:"endpoint" doc:"The driver's socket, such as unix:///run/csi/nfs.sock. Leave it out if command starts the driver."`
	Command        []string          `config:"command" doc:"Starts the driver: a program and its arguments. {endpoint} stands for the socket to listen on; it's in the variable CSI_ENDPOINT, too. Its path changes when the plugin restarts. The driver exits with the plugin, so don't use this if mounts depend on the driver's process, as FUSE mounts do."`
	AccessMode     string            `config:"access_mode" default:"SINGLE_NODE_WRITER" doc:"CSI's access mode for volumes whose tasks don't name one."`
	FSType         string            `config:"fs_type" doc:"The file system of volumes whose tasks don't name one."`
	VolumeContext  map[string]string `config:"volume_context" doc:"What the driver needs to know about every volume, such as a server. {name} stands for the volume's ID, which then can't contain slashes. Tasks can't change these entries, but can add others."`
	StageSecrets   map[string]string `config:"stage_secrets,sensitive" doc:"Secrets for NodeStageVolume. A task can supply its own in node_stage_secrets, if policies allow that. While a volume is mounted, only tasks with the same secrets can use it."`
	PublishSecrets map[string]string `config:"publish_secrets,sensitive" doc:"Secrets for NodePublishVolume. A task can supply its own in node_publish_secrets, in the same way."`

	TargetPathExists bool `config:"target_path_exists" default:"false" doc:"Create the folder at which the driver publishes a volume. The specification leaves that to the driver, but some expect it."`
	IgnoreReadOnly   bool `config:"ignore_read_only" default:"false" doc:"Have the driver publish volumes for writing, even for tasks that only read them. Those tasks still can't write. Use it if a writer must be able to join a reader, and the driver publishes a volume only once on a machine."`

	Profiles          map[string]Profile `config:"profile" label:"name" doc:"A kind of disk that resource providers offer."`
	ExistingVolumes   map[string]string  `config:"existing_volumes" doc:"Volumes that frameworks may take over, with their data, or delete. Keys are volume IDs. Each value is the ID of the resource provider that offers the volume."`
	OfferExisting     bool               `config:"offer_existing" doc:"No longer supported. Use existing_volumes."`
	ControllerSecrets map[string]string  `config:"controller_secrets,sensitive" doc:"Secrets for creating, attaching and deleting disks."`
}

// driver calls a CSI driver.
type driver struct {
	name       string
	endpoint   string
	settings   Settings
	process    *process // nil if somebody else starts the driver
	conn       *grpc.ClientConn
	identity   csi.IdentityClient
	node       csi.NodeClient
	controller csi.ControllerClient
}

// longestRetry is the longest wait between attempts to connect to a driver.
const longestRetry = 500 * time.Millisecond

// newDriver connects to a driver when it's first called.
func newDriver(name string, s Settings, h sdk.Host) (*driver, error) {
	d := &driver{name: name, endpoint: s.Endpoint, settings: s}
	if _, err := d.capability(volume.Capability{}); err != nil {
		return nil, sdk.ConfigError(err, "driver", name, "access_mode")
	}
	if err := checkExisting(name, s); err != nil {
		return nil, err
	}
	switch {
	case (s.Endpoint == "") == (len(s.Command) == 0):
		return nil, sdk.ConfigError(errors.New("a driver needs either endpoint or command"), "driver", name)
	case s.Endpoint == "":
		d.process = newProcess(name, s.Command, h)
		d.endpoint = d.process.endpoint
	case !strings.HasPrefix(s.Endpoint, "unix:///"):
		return nil, sdk.ConfigError(fmt.Errorf("%q doesn't begin with unix:///", s.Endpoint), "driver", name, "endpoint")
	}
	// By default, gRPC would take up to two minutes to notice that a driver is back after a long outage.
	retry := grpc.ConnectParams{Backoff: backoff.Config{BaseDelay: 50 * time.Millisecond, Multiplier: 2, MaxDelay: longestRetry}, MinConnectTimeout: greetTimeout}
	conn, err := grpc.NewClient(d.endpoint, grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithConnectParams(retry))
	if err != nil {
		return nil, sdk.ConfigError(err, "driver", name, "endpoint")
	}
	d.conn = conn
	d.identity, d.node, d.controller = csi.NewIdentityClient(conn), csi.NewNodeClient(conn), csi.NewControllerClient(conn)
	return d, nil
}

// greetTimeout is how long a driver may take to start and to say what it can do.
const greetTimeout = 10 * time.Second

// greet makes sure that the driver is there and is the right one. It reports whether the driver stages volumes before it publishes
// them.
func (d *driver) greet(ctx context.Context) (stages bool, err error) {
	if d.process != nil {
		if err := d.process.start(); err != nil {
			return false, sdk.Errorf(sdk.FailedPrecondition, "start the CSI driver %q: %w", d.name, err)
		}
	}
	ctx, stop := context.WithTimeout(ctx, greetTimeout)
	defer stop()
	info, err := d.identity.GetPluginInfo(ctx, &csi.GetPluginInfoRequest{}, grpc.WaitForReady(true))
	if code := status.Code(err); code == codes.DeadlineExceeded || code == codes.Unavailable {
		return false, sdk.Errorf(sdk.Unavailable, "CSI driver %q doesn't answer at %s; is it running?", d.name, d.endpoint)
	}
	if err != nil {
		return false, d.explain("ask for its name", err)
	}
	if info.GetName() != d.name {
		return false, sdk.Errorf(sdk.FailedPrecondition, "the CSI driver at %s is called %.100q, not %q; correct the plugin's configuration", d.endpoint, info.GetName(), d.name)
	}
	all, err := d.node.NodeGetCapabilities(ctx, &csi.NodeGetCapabilitiesRequest{})
	if err != nil {
		return false, d.explain("ask what it can do", err)
	}
	return slices.ContainsFunc(all.GetCapabilities(), func(c *csi.NodeServiceCapability) bool {
		return c.GetRpc().GetType() == csi.NodeServiceCapability_RPC_STAGE_UNSTAGE_VOLUME
	}), nil
}

// capability returns how a task wants to use a volume.
func (d *driver) capability(c volume.Capability) (*csi.VolumeCapability, error) {
	c.AccessMode = cmp.Or(c.AccessMode, d.settings.AccessMode)
	c.FsType = cmp.Or(c.FsType, d.settings.FSType)
	mode := csi.VolumeCapability_AccessMode_Mode(csi.VolumeCapability_AccessMode_Mode_value[c.AccessMode])
	if mode == csi.VolumeCapability_AccessMode_UNKNOWN {
		return nil, sdk.Errorf(sdk.InvalidArgument, "%.100q is not one of CSI's access modes, such as SINGLE_NODE_WRITER", c.AccessMode)
	}
	return &csi.VolumeCapability{
		AccessType: &csi.VolumeCapability_Mount{Mount: &csi.VolumeCapability_MountVolume{FsType: c.FsType, MountFlags: c.MountFlags}},
		AccessMode: &csi.VolumeCapability_AccessMode{Mode: mode},
	}, nil
}

// context returns what the driver learns about a volume: what the operator has set, and what the task adds.
func (d *driver) context(name string, task map[string]string) (map[string]string, error) {
	all := map[string]string{}
	maps.Copy(all, task)
	for key, value := range d.settings.VolumeContext {
		if _, set := task[key]; set {
			return nil, sdk.Errorf(sdk.InvalidArgument, "tasks can't set %q for volumes of the CSI driver %q, because the plugin's configuration does", key, d.name)
		}
		var err error
		if all[key], err = mount.WithName(value, name); err != nil {
			return nil, err
		}
	}
	return all, nil
}

// gone reports whether a call has removed something, or there was nothing to remove.
func gone(err error) bool { return err == nil || status.Code(err) == codes.NotFound }

// explain returns an error of the driver with a code for the agent.
func (d *driver) explain(what string, err error) error {
	code := sdk.FailedPrecondition
	switch status.Code(err) {
	case codes.Unavailable, codes.DeadlineExceeded, codes.Canceled, codes.Aborted: // aborted: it's busy with the same volume
		code = sdk.Unavailable
	}
	return sdk.Errorf(code, "CSI driver %q: %s: %.1000s", d.name, what, status.Convert(err).Message())
}
