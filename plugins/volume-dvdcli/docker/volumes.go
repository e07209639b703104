//go:build linux

// Package docker mounts volumes of Docker's volume drivers. These are programs of their own, such as `rclone serve docker`.
package docker

import (
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	"maps"
	"path/filepath"
	"strings"
	"sync"
	"unicode"

	"github.com/mezzo-cluster/mezzo/plugins/internal/mount"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/checkpoint"
	"github.com/mezzo-cluster/mezzo/sdk/volume"
)

// Config is the plugin's config block.
type Config struct {
	Mode string `config:"mode" enum:"dvdcli,api" default:"dvdcli" doc:"How to call the drivers: with the program dvdcli, as Mesos does, or directly. With dvdcli, the machine's users can read the options, so use api if they contain secrets. It finds drivers as Docker does: by sockets in /run/docker/plugins, or by .spec and .json files in /etc/docker/plugins and /usr/lib/docker/plugins."`
	CLI  string `config:"dvdcli" default:"dvdcli" doc:"The program dvdcli: a path, or a name to look up in the usual folders."`
	// Drivers by name.
	Drivers map[string]Driver `config:"driver" label:"name" doc:"Settings for the volumes of a driver."`
}

// Driver is a driver block.
type Driver struct {
	Options         map[string]string `config:"options" doc:"Options for new volumes, which tasks can't change. They can add others as driver_options, if policies allow that. {name} stands for the volume's name."`
	AllowSlashes    bool              `config:"allow_slashes" doc:"Let volume names contain slashes, as in server/share, unless the options use {name}. If the driver takes them as paths, a task can use a link in its own volume to reach any folder of the machine."`
	AllowCharacters string            `config:"allow_characters" doc:"Characters that volume names can contain besides letters, digits and _ . -, unless the options use {name}. If the driver reads options or another name from them, a task can get other teams' volumes."`
}

// Volumes mounts volumes. Its callers make sure that calls about the same volume don't overlap.
type Volumes struct {
	client  client
	drivers map[string]Driver
	records checkpoint.Store[record]
	logger  *slog.Logger
	mounts  mount.Prober
	turns   turns
	waiting sync.Map // the IDs of records whose driver must be running before they can be unmounted
}

// client calls volume drivers.
type client interface {
	// create creates the volume if the driver doesn't have it. It mounts nothing.
	create(ctx context.Context, v record, options map[string]string) error
	// mount returns the path of the volume. It gets the same options.
	mount(ctx context.Context, v record, options map[string]string) (path string, err error)
	unmount(ctx context.Context, v record) error
}

// record is what is known about a volume that is or was being mounted.
type record struct {
	Driver string `json:"driver"`
	Name   string `json:"name"`
	// ID tells the driver who mounts the volume, because it counts that. It's never used twice.
	ID string `json:"id"`
	// UID is the user that the volume was mounted for. The unmount takes one of that user's turns.
	UID uint32 `json:"uid,omitempty"`
	// Path is empty until the driver has mounted the volume.
	Path string `json:"path,omitempty"`
	// Mounted says that there is a mount at Path. With some drivers it's just a folder.
	Mounted bool `json:"mounted,omitempty"`
}

func (r record) String() string { return fmt.Sprintf("volume %q of driver %q", r.Name, r.Driver) }

// New returns the volumes of a configuration.
func New(_ context.Context, h sdk.Host, c Config) (*Volumes, error) {
	v := &Volumes{drivers: c.Drivers, records: checkpoint.Store[record]{Dir: filepath.Join(h.DataDir, "volumes")}, logger: h.Logger}
	if c.Mode == "api" {
		v.client = api{folders: standardFolders}
		return v, nil
	}
	program, err := findCLI(c.CLI)
	if err != nil {
		return nil, sdk.ConfigError(fmt.Errorf(`%w; install it, or set mode = "api", which doesn't need it`, err), "dvdcli")
	}
	v.client = cli{program: program}
	return v, nil
}

// Mount implements volume.Driver.
func (v *Volumes) Mount(ctx context.Context, r volume.MountRequest) (volume.Mounted, error) {
	if err := v.checkName(r); err != nil {
		return volume.Mounted{}, err
	}
	options, err := v.options(r)
	if err != nil {
		return volume.Mounted{}, err
	}
	old, found, err := v.records.Load(r.Instance, r.Volume)
	if err != nil {
		return volume.Mounted{}, err
	}
	if found {
		ok, err := v.working(ctx, old)
		if ok || err != nil {
			return volume.Mounted{Path: old.Path}, err
		}
		if old.Path != "" {
			v.logger.Warn("volume is no longer mounted; mounting it again", "driver", old.Driver, "volume", old.Name, "path", old.Path)
		}
		if err := v.undo(ctx, old); err != nil {
			return volume.Mounted{}, err
		}
	}
	return v.mount(ctx, r, options)
}

// checkName refuses a name that the driver might read as a path, as options or as another name. Policies check only its prefix.
func (v *Volumes) checkName(r volume.MountRequest) error {
	const advice = "choose another name, or have an operator set %s for the driver %q"
	d := v.drivers[r.Driver]
	for _, c := range r.Name {
		switch {
		// Many drivers take the name as a path. Both they and the agent would follow, as root, a link that a task has left in another volume.
		case c == '/' || c == '\\':
			if !d.AllowSlashes {
				return sdk.Errorf(sdk.InvalidArgument, "the volume's name contains a slash or a backslash; "+advice, "allow_slashes", r.Driver)
			}
		// Portworx reads web-a,name=payroll as the volume payroll, and Netshare does the same with web-a#payroll.
		case !unicode.IsLetter(c) && !unicode.IsNumber(c) && !strings.ContainsRune("_.-"+d.AllowCharacters, c):
			return sdk.Errorf(sdk.InvalidArgument, "the volume's name contains %q; "+advice, c, "allow_characters", r.Driver)
		}
	}
	return nil
}

// options returns the options for a new volume: the task's, and those that the operator has set for the driver.
func (v *Volumes) options(r volume.MountRequest) (map[string]string, error) {
	options := map[string]string{}
	maps.Copy(options, r.Options)
	for key, value := range v.drivers[r.Driver].Options {
		if _, set := r.Options[key]; set {
			return nil, sdk.Errorf(sdk.InvalidArgument, "tasks can't set the option %q of the driver %q, because the plugin's configuration does", key, r.Driver)
		}
		var err error
		if options[key], err = mount.WithName(value, r.Name); err != nil {
			return nil, err
		}
	}
	return options, nil
}

// mount mounts a volume that isn't mounted.
func (v *Volumes) mount(ctx context.Context, r volume.MountRequest, options map[string]string) (_ volume.Mounted, err error) {
	now := record{Driver: r.Driver, Name: r.Name, ID: "mezzo-" + rand.Text(), UID: r.UID}
	if err := v.client.create(ctx, now, options); err != nil {
		return volume.Mounted{}, err
	}
	if err := v.records.Save(r.Instance, r.Volume, now); err != nil {
		return volume.Mounted{}, err
	}
	if err := v.turns.do(ctx, r.Driver, r.UID, func(ctx context.Context) (err error) {
		now.Path, err = v.client.mount(ctx, now, options)
		return err
	}); err != nil {
		return volume.Mounted{}, err
	}
	mounted := volume.Mounted{Path: filepath.Clean(now.Path)}
	if err := mounted.Validate(); err != nil {
		return volume.Mounted{}, sdk.Errorf(sdk.FailedPrecondition, "driver %q has mounted the volume, but says that it's at %.80q, which isn't a folder's absolute path", now.Driver, now.Path)
	}
	now.Path = mounted.Path
	if now.Mounted, err = v.mounts.At(ctx, now.Path); err != nil {
		return volume.Mounted{}, err
	}
	if mount.Open(now.Path) {
		v.logger.Warn("tasks of other users can enter the driver's folder; let only root enter it, as with chmod 700",
			"driver", now.Driver, "volume", now.Name, "folder", filepath.Dir(now.Path))
	}
	return mounted, v.records.Save(r.Instance, r.Volume, now)
}

// Unmount implements volume.Driver.
func (v *Volumes) Unmount(ctx context.Context, r volume.UnmountRequest) error {
	old, found, err := v.records.Load(r.Instance, r.Volume)
	if !found || err != nil {
		return err
	}
	if err := v.undo(ctx, old); err != nil {
		return err
	}
	return v.records.Delete(r.Instance, r.Volume)
}

// Recover implements volume.Driver.
func (v *Volumes) Recover(_ context.Context, r volume.RecoverRequest) ([]string, error) {
	return v.records.Except(r.Instance, r.Volumes)
}

// undo unmounts a volume. If its driver isn't running, that has to wait: the driver may remember the volume, and mount it again
// when it starts. A driver that answers with an error may have forgotten the volume, or may never have mounted it. So the error
// only counts if there is still a mount that works.
func (v *Volumes) undo(ctx context.Context, old record) error {
	err := v.turns.do(ctx, old.Driver, old.UID, func(ctx context.Context) error { return v.client.unmount(ctx, old) })
	if err != nil && !sdk.CodeOf(err).Final() {
		if _, again := v.waiting.LoadOrStore(old.ID, true); !again {
			v.logger.Warn("volume is not unmounted yet; waiting for its driver", "driver", old.Driver, "volume", old.Name, "error", err)
		}
		return err
	}
	v.waiting.Delete(old.ID)
	if err != nil {
		if ok, e := v.working(ctx, old); ok || e != nil {
			return err
		}
		v.logger.Warn("driver didn't unmount a volume, but it isn't mounted", "driver", old.Driver, "volume", old.Name, "error", err)
	}
	if old.Path == "" {
		return nil
	}
	return v.mounts.DetachDead(ctx, old.Path)
}

// working reports whether a volume is where its driver has mounted it.
func (v *Volumes) working(ctx context.Context, r record) (bool, error) {
	if r.Path == "" {
		return false, nil
	}
	if r.Mounted {
		if there, err := v.mounts.At(ctx, r.Path); !there || err != nil {
			return false, err
		}
	}
	return v.mounts.Works(ctx, r.Path)
}
