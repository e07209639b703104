// Package volume calls volume plugins. It checks their answers, and tells each new process of a plugin which volumes
// are in use.
package volume

import (
	"cmp"
	"context"
	"crypto/rand"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"
	"unicode/utf8"

	"google.golang.org/grpc"

	"github.com/mezzo-cluster/mezzo/host/internal/plugin"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/proto/convert/volumeconv"
	"github.com/mezzo-cluster/mezzo/sdk/proto/handshake"
	volumev1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/volume/v1"
	contract "github.com/mezzo-cluster/mezzo/sdk/volume"
)

// Driver calls a volume plugin. While the plugin is down, calls wait until their context ends. It is safe for
// concurrent use.
type Driver struct {
	plugin *plugin.Plugin
	logger *slog.Logger
	client volumev1.VolumeServiceClient

	mu       sync.Mutex
	instance string          // empty before Recover
	used     map[string]bool // volumes that may be mounted and must stay
}

// New returns the driver of a plugin of kind volume. Call Recover first.
func New(p *plugin.Plugin, logger *slog.Logger) *Driver {
	d := &Driver{
		plugin: p, logger: logger.With("kind", "volume", "plugin", p.Spec().Name),
		client: volumev1.NewVolumeServiceClient(p.WaitingConn()), used: map[string]bool{},
	}
	p.OnStart(d.started)
	return d
}

// Recover tells the plugin which volumes are in use, and unmounts the others that it has mounted for this agent. From
// then on, the driver does the same whenever the plugin restarts.
func (d *Driver) Recover(ctx context.Context, instance string, used []string) error {
	d.mu.Lock()
	d.instance = instance
	for _, name := range used {
		d.used[name] = true
	}
	d.mu.Unlock()
	return d.recover(ctx, d.client)
}

// started is called with each new process of the plugin.
func (d *Driver) started(ctx context.Context, conn grpc.ClientConnInterface, _ *plugin.Description) error {
	d.mu.Lock()
	recovered := d.instance != ""
	d.mu.Unlock()
	if !recovered {
		return nil // Recover will follow
	}
	return d.recover(ctx, volumev1.NewVolumeServiceClient(conn))
}

func (d *Driver) recover(ctx context.Context, client volumev1.VolumeServiceClient) error {
	d.mu.Lock()
	instance, used := d.instance, maps.Clone(d.used)
	d.mu.Unlock()
	request := contract.RecoverRequest{Instance: instance, Volumes: fitting(used)}
	response, err := client.Recover(ctx, volumeconv.RecoverRequestToProto(rand.Text(), request))
	if err != nil {
		return d.plugin.Wrap(err)
	}
	ctx, stop := context.WithTimeout(ctx, unusedTimeout)
	defer stop()
	for _, name := range response.GetUnused() {
		if err := contract.CheckName(name); err != nil {
			return d.plugin.Bug("an unused volume: %w", err)
		}
		if slices.Contains(request.Volumes, name) {
			return d.plugin.Bug("it says that volume %q is unused, but a container uses it", name)
		}
		if used[name] {
			continue // it didn't fit into the request
		}
		d.logger.Warn("unmounting a volume that no container uses", "volume", name)
		if err := d.unmount(ctx, client, name); err != nil {
			d.logger.Error("volume was not unmounted", "volume", name, "error", err)
		}
	}
	return nil
}

// fitting returns as many names as fit into one call, sorted. It leaves out the longest. Otherwise, a tenant whose tasks name thousands of
// volumes could keep the plugin from ever starting again.
func fitting(used map[string]bool) []string {
	const tags = 4
	names := slices.SortedFunc(maps.Keys(used), func(a, b string) int { return cmp.Compare(len(a), len(b)) })
	room := handshake.MaxMessage - 1<<20
	for n, name := range names {
		if room -= tags + len(name); room < 0 {
			names = names[:n]
			break
		}
	}
	slices.Sort(names)
	return names
}

// unusedTimeout is how long unmounting all unused volumes may delay the plugin's start. The next Recover tries again.
const unusedTimeout = 5 * time.Second

// Mount mounts a volume and returns its path on this machine. It sets the request's instance itself.
func (d *Driver) Mount(ctx context.Context, r contract.MountRequest) (string, error) {
	if err := cmp.Or(checkText(r.StageSecrets), checkText(r.PublishSecrets)); err != nil {
		return "", err
	}
	d.mu.Lock()
	d.used[r.Volume] = true
	r.Instance = d.instance
	d.mu.Unlock()
	response, err := d.client.Mount(ctx, volumeconv.MountRequestToProto(rand.Text(), r))
	if err != nil {
		return "", d.plugin.Wrap(err)
	}
	mounted := volumeconv.MountedFromProto(response.GetMounted())
	if err := mounted.Validate(); err != nil {
		return "", d.plugin.Bug("volume %q: %w", r.Volume, err)
	}
	return mounted.Path, nil
}

// checkText names a secret that protobuf can't carry. gRPC's own error doesn't say which field is wrong.
func checkText(secrets map[string]string) error {
	for name, value := range secrets {
		if !utf8.ValidString(value) {
			return sdk.Errorf(sdk.InvalidArgument, "the secret %q isn't UTF-8 text, which volume drivers require", name)
		}
	}
	return nil
}

// Unmount unmounts a volume, if it's mounted.
func (d *Driver) Unmount(ctx context.Context, name string) error {
	d.mu.Lock()
	delete(d.used, name)
	d.mu.Unlock()
	return d.unmount(ctx, d.client, name)
}

func (d *Driver) unmount(ctx context.Context, client volumev1.VolumeServiceClient, name string) error {
	d.mu.Lock()
	instance := d.instance
	d.mu.Unlock()
	_, err := client.Unmount(ctx, volumeconv.UnmountRequestToProto(rand.Text(), contract.UnmountRequest{Instance: instance, Volume: name}))
	if err = d.plugin.Wrap(err); sdk.CodeOf(err) == sdk.NotFound {
		return nil
	}
	return err
}
