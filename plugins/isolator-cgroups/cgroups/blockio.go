//go:build linux

package cgroups

import (
	"cmp"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/mezzo-cluster/mezzo/internal/sys/cgroupdir"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// device is the number of a block device.
type device struct{ major, minor uint32 }

// blockIO collects what a container has read and written, by device and operation.
type blockIO map[device]map[string]isolator.IOCount

// add adds a figure. Lines that don't begin with a device, such as version 1's grand total, are left out.
func (b blockIO) add(name, operation, value string, to func(*isolator.IOCount) *uint64) {
	major, minor, _ := strings.Cut(name, ":")
	x, err := strconv.ParseUint(major, 10, 32)
	y, err2 := strconv.ParseUint(minor, 10, 32)
	n, err3 := strconv.ParseUint(value, 10, 64)
	if err != nil || err2 != nil || err3 != nil {
		return
	}
	d := device{uint32(x), uint32(y)}
	if b[d] == nil {
		b[d] = map[string]isolator.IOCount{}
	}
	count := b[d][operation]
	count.Operation = operation
	*to(&count) = n
	b[d][operation] = count
}

func operations(c *isolator.IOCount) *uint64 { return &c.Operations }
func bytesOf(c *isolator.IOCount) *uint64    { return &c.Bytes }

// list returns the figures in a stable order.
func (b blockIO) list() []isolator.DeviceIO {
	var out []isolator.DeviceIO
	for d, counts := range b {
		io := isolator.DeviceIO{Major: d.major, Minor: d.minor}
		for _, operation := range slices.Sorted(maps.Keys(counts)) {
			io.Counts = append(io.Counts, counts[operation])
		}
		out = append(out, io)
	}
	slices.SortFunc(out, func(a, b isolator.DeviceIO) int {
		return cmp.Or(cmp.Compare(a.Major, b.Major), cmp.Compare(a.Minor, b.Minor))
	})
	return out
}

// countBlockIO makes version 1 count what containers read and write. Since Linux 6.10, it does so only for disks that had a limit at some
// time, in whichever cgroup.
func countBlockIO(base, root string) error {
	defer cgroupdir.RemoveEmpty(base, root)
	folder := filepath.Join(base, root)
	disks, err := filepath.Glob("/sys/block/*")
	for _, disk := range disks {
		if size := number(disk, "size"); size == nil || *size == 0 {
			continue
		}
		const tries = 20
		for range tries { // another agent may remove the folder
			if err = makeFolder(folder); err != nil {
				return fmt.Errorf("make cgroup: %w", err)
			}
			if err = touchLimit(folder, read(disk, "dev")); sdk.CodeOf(err) != sdk.NotFound {
				break
			}
		}
		if err != nil {
			return err
		}
	}
	return err
}

// touchLimit sets a limit that no disk reaches and removes it, unless the operator has set one.
func touchLimit(folder, device string) error {
	const name = "blkio.throttle.write_bps_device"
	if strings.Contains("\n"+read(folder, name), "\n"+device+" ") {
		return nil
	}
	if err := writeText(folder, name, device+" 9000000000000000000"); err != nil {
		return err
	}
	return writeText(folder, name, device+" 0")
}

// blockIOv1 reads lines such as "8:0 Read 4096".
func blockIOv1(folder string) []isolator.DeviceIO {
	all := blockIO{}
	for name, to := range map[string]func(*isolator.IOCount) *uint64{
		"blkio.throttle.io_serviced_recursive": operations, "blkio.throttle.io_service_bytes_recursive": bytesOf,
	} {
		for line := range strings.Lines(read(folder, name)) {
			if f := strings.Fields(line); len(f) == 3 {
				all.add(f[0], strings.ToLower(f[1]), f[2], to)
			}
		}
	}
	return all.list()
}

// blockIOv2 reads lines such as "8:0 rbytes=4096 wbytes=0 rios=1 wios=0 dbytes=0 dios=0".
func blockIOv2(folder string) []isolator.DeviceIO {
	all := blockIO{}
	kinds := map[byte]string{'r': "read", 'w': "write", 'd': "discard"}
	for line := range strings.Lines(read(folder, "io.stat")) {
		name, figures, _ := strings.Cut(strings.TrimSpace(line), " ")
		for f := range strings.FieldsSeq(figures) {
			key, value, _ := strings.Cut(f, "=")
			if key == "" || kinds[key[0]] == "" {
				continue
			}
			switch key[1:] {
			case "bytes":
				all.add(name, kinds[key[0]], value, bytesOf)
			case "ios":
				all.add(name, kinds[key[0]], value, operations)
			}
		}
	}
	return all.list()
}
