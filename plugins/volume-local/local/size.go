//go:build linux

package local

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/sdk"
)

const leastSize = 8 << 20

var errTooSmall = errors.New("a volume needs at least 8MiB")

// askedSize returns the size in a task's driver_options, or 0 if there is none.
func askedSize(options map[string]string) (int64, error) {
	for key := range options {
		if key != "size" {
			return 0, fmt.Errorf("unknown option %.80q: this driver only has size", key)
		}
	}
	text, ok := options["size"]
	if !ok {
		return 0, nil
	}
	size, err := sdk.ParseBytes(text)
	if err == nil && size < leastSize {
		err = errTooSmall
	}
	if err != nil {
		return 0, fmt.Errorf("option size: %w", err)
	}
	return int64(size), nil
}

// perUser returns the limit on the total size of one user's volumes, or 0 if there is no limit.
func (c Config) perUser() int64 { return int64(cmp.Or(c.MaxSizePerUser, c.MaxTotalSize/2)) }

// defaultSize returns the size of a new volume if the task sets no size. 0 means a plain folder.
func (c Config) defaultSize(disk int64) int64 {
	if c.Size != nil {
		return int64(*c.Size)
	}
	if c.elastic() {
		return c.elasticSize(disk)
	}
	size := disk / 10
	for _, together := range []int64{c.perUser(), int64(c.MaxTotalSize)} {
		if together > 0 { // leave room for several volumes
			size = min(size, together, max(together/10, 1<<30))
		}
	}
	if c.MaxSize > 0 {
		size = min(size, int64(c.MaxSize))
	}
	return max(size&^(1<<20-1), leastSize)
}

func space(path string) (all, free int64, err error) {
	var fs unix.Statfs_t
	if err := unix.Statfs(path, &fs); err != nil {
		return 0, 0, fmt.Errorf("measure %s: %w", path, err)
	}
	return int64(fs.Blocks) * int64(fs.Frsize), int64(fs.Bavail) * int64(fs.Frsize), nil //nolint:gosec,unconvert // the types depend on the architecture
}

// Parts of the error messages for exceeded limits.
const (
	tooMuch = "%s would have %d MiB, but %s is %d MiB; %s, or ask the agent's operator to raise the limit"
	advice  = "delete some with 'mezzo job volume delete' or 'mezzo volumes local delete'"
)

// checkRoom returns an error if growing a user's volume from the old size to the new would exceed a limit. The caller holds v.creating.
func (v *Volumes) checkRoom(user string, from, to int64) error {
	disk, free, err := space(v.folder)
	if err != nil {
		return err
	}
	switch most := int64(v.config.MaxSize); {
	case most > 0 && to > most:
		return fmt.Errorf(tooMuch, "the volume", to>>20, "max_size", most>>20, "ask for less")
	case to > disk:
		return fmt.Errorf("the volume would have %d MiB, but the whole disk has %d MiB; ask for less, or use another agent", to>>20, disk>>20)
	case v.config.Reserve && free < to-from:
		return fmt.Errorf("the volume needs %d MiB, but only %d MiB are free in %s; use another agent, or try again later", (to-from)>>20, free>>20, v.folder)
	}
	takes := v.config.charge(to, disk) - v.config.charge(from, disk)
	if v.config.Reserve {
		takes = to - from
	}
	// Making a volume elastic costs nothing if its size has counted for as much. Then it must work even for a team that is at its share.
	if err := v.checkShare(user, takes); err != nil && (takes > 0 || !v.config.isElastic(to, disk)) {
		return err
	}
	all, own, err := v.sizes(user)
	if err != nil {
		return err
	}
	if most := v.config.perUser(); most > 0 && own+to-from > most {
		whose := "user " + user
		if strings.HasPrefix(user, "-") { // a negative user ID stands for a principal; see Config.payer
			whose = "the task's principal"
		}
		return fmt.Errorf(tooMuch, "the volumes of "+whose, (own+to-from)>>20, "max_size_per_user", most>>20, advice)
	}
	if most := int64(v.config.MaxTotalSize); most > 0 && all+to-from > most {
		return fmt.Errorf(tooMuch, "all volumes together", (all+to-from)>>20, "max_total_size", most>>20, advice)
	}
	return nil
}

// sizes returns the total size of all volumes' disk images, and the total size of those that the given user's tasks created.
func (v *Volumes) sizes(user string) (all, own int64, err error) {
	entries, err := os.ReadDir(v.folder)
	for _, e := range entries {
		if info, err := e.Info(); err == nil && info.Mode().IsRegular() {
			if all += info.Size(); attribute(filepath.Join(v.folder, e.Name()), maker) == user {
				own += info.Size()
			}
		}
	}
	return all, own, err
}

func attribute(path, name string) string {
	var value [256]byte
	n, err := unix.Getxattr(path, name, value[:])
	if err != nil {
		return ""
	}
	return string(value[:n])
}

func setAttribute(path, name string, value int64) error {
	if err := unix.Setxattr(path, name, strconv.AppendInt(nil, value, 10), 0); err != nil {
		return fmt.Errorf("set the attribute %s: %w", name, err)
	}
	return nil
}
