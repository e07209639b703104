package main

import (
	"errors"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/container/initproto"
	"github.com/mezzo-cluster/mezzo/internal/sys/lookup"
	"github.com/mezzo-cluster/mezzo/internal/sys/workdir"
)

// copyVolumes copies the sources of the plan's volumes. Policies have decided about their paths, and tasks can put links anywhere, so none
// are followed, except within the sandbox.
func copyVolumes(plan *initproto.Plan) ([]tree, error) {
	trees := make([]tree, len(plan.Volumes))
	for i, v := range plan.Volumes {
		trees[i] = -1
		if v.Type == initproto.SecretFile || v.Type == "overlay" {
			continue
		}
		t, err := copyVolume(plan, v)
		if err != nil {
			closeTrees(trees)
			return nil, errors.New("open the volume for " + v.Target + ": " + err.Error())
		}
		trees[i] = t
	}
	if err := makeOverlays(plan, trees); err != nil {
		closeTrees(trees)
		return nil, err
	}
	if err := makeSecrets(plan, trees); err != nil {
		closeTrees(trees)
		return nil, errors.New("make the files for secrets: " + err.Error())
	}
	return trees, nil
}

func copyVolume(plan *initproto.Plan, v initproto.Mount) (tree, error) {
	if v.Type == "tmpfs" {
		return newTree(v.Type, int(attributesOf(v.Flags)), strings.Split(v.Data, ",")...) //nolint:gosec // a few bits
	}
	var source int
	var err error
	below, inSandbox := strings.CutPrefix(v.Source, plan.Dir+"/")
	if inSandbox {
		source, err = openInSandbox(plan, below)
	} else if below, ok := strings.CutPrefix(v.Source, plan.ParentDir+"/"); ok && plan.ParentDir != "" {
		source, err = openInParent(plan, below)
	} else {
		source, err = unix.Openat2(unix.AT_FDCWD, v.Source, &unix.OpenHow{Flags: unix.O_PATH | unix.O_CLOEXEC, Resolve: unix.RESOLVE_NO_SYMLINKS})
	}
	if err != nil {
		return -1, explain(err)
	}
	defer unix.Close(source) //nolint:errcheck // it only names the source
	t, err := copyFrom(source, "", v)
	if err != nil || plan.Users == nil || v.Unmapped || inSandbox || v.Source == plan.Dir || strings.HasPrefix(v.Source, plan.Users.Images+"/") {
		return t, err
	}
	return t, t.mapIDs(plan) // useMappedRoot has done this for the sandbox and the images
}

// openInSandbox opens a path in the sandbox. Missing folders are made for the sandbox's user.
func openInSandbox(plan *initproto.Plan, path string) (int, error) {
	sandbox, err := openRoot(plan.Dir)
	if err != nil {
		return -1, err
	}
	defer sandbox.close()
	for i := 0; i <= len(path); i++ {
		if i < len(path) && path[i] != '/' {
			continue
		}
		if fd, err := sandbox.open(path[:i]); !errors.Is(err, unix.ENOENT) {
			_ = unix.Close(fd)
			continue // any other error comes again below
		}
		fd, err := sandbox.target("/"+path[:i], true)
		if err == nil && plan.SwitchUser {
			err = unix.Fchownat(fd, "", plan.MachineID(plan.UID), plan.MachineID(plan.GID), unix.AT_EMPTY_PATH)
		}
		_ = unix.Close(fd)
		if err != nil {
			return -1, err
		}
	}
	return sandbox.open(path)
}

const hidesSandbox = "it would hide the sandbox: use another container_path"

// mountVolumes makes bind mounts in a container that sees the machine's files. None may cover the sandbox: root enters it later by its
// path, and a link in the volume could lead anywhere on the machine.
func mountVolumes(plan *initproto.Plan, trees []tree) error {
	for i, v := range plan.Volumes {
		err := trees[i].mountVolume(v.Source, plan.Hidden, func(t tree) error {
			target, err := volumeTarget(v.Target, plan.Dir, t)
			if err != nil {
				return err
			}
			defer closeAll(target)
			if leadsThrough(plan.Dir, target) {
				return errors.New(hidesSandbox)
			}
			if err := t.attach(target); err != nil {
				return err
			}
			return t.checkPlace(v.Target, plan.Volumes[:i])
		})
		if err != nil {
			return errors.New("mount a volume at " + v.Target + ": " + err.Error())
		}
	}
	return nil
}

// checkPlace returns an error if a volume was meant to be mounted inside an earlier one, but has ended up elsewhere.
func (t tree) checkPlace(path string, earlier []initproto.Mount) error {
	i := slices.IndexFunc(earlier, func(v initproto.Mount) bool { return strings.HasPrefix(path, v.Target+"/") })
	if i < 0 {
		return nil
	}
	top := earlier[i].Target // volumes are sorted, so this is the outermost one, and no volume can redirect its path
	outer, err := lookup.OpenAbsolute(top)
	if err != nil {
		return err
	}
	defer closeAll(outer)
	if !workdir.StaysInside(outer, path[len(top)+1:], int(t)) {
		return errors.New("a symbolic link leads out of the volume at " + top)
	}
	return nil
}

// leadsThrough reports whether an existing, absolute path ends at a folder or passes through it. It follows links.
func leadsThrough(path string, folder int) bool {
	var wanted, s unix.Stat_t
	if unix.Fstat(folder, &wanted) != nil {
		return true
	}
	above := ""
	for name := range strings.SplitSeq(path[1:], "/") {
		step := above + "/" + name
		if unix.Lstat(step, &s) != nil || s.Dev == wanted.Dev && s.Ino == wanted.Ino {
			return true
		}
		if s.Mode&unix.S_IFMT == unix.S_IFLNK {
			to, err := os.Readlink(step)
			if !strings.HasPrefix(to, "/") {
				to = above + "/" + to
			}
			if err != nil || leadsThrough(to, folder) {
				return true
			}
		}
		above = step
	}
	return false
}

// mountVolume calls mount, and covers the folders that the volume must not show. If there are any, it replaces the volume with a locked
// copy, and calls mount again. source is the volume's path on the machine.
func (t tree) mountVolume(source string, hidden []string, mount func(tree) error) error {
	if err := mount(t); err != nil {
		return err
	}
	covered := false
	for _, folder := range hidden {
		below, ok := strings.CutPrefix(folder, strings.TrimSuffix(source, "/")+"/")
		if !ok {
			continue
		}
		target, err := unix.Openat2(int(t), below, &unix.OpenHow{Flags: unix.O_PATH | unix.O_CLOEXEC, Resolve: unix.RESOLVE_BENEATH | unix.RESOLVE_NO_SYMLINKS})
		if errors.Is(err, unix.ENOENT) {
			continue
		}
		if err == nil {
			err = coverFolder(target)
			_ = unix.Close(target)
		}
		if err != nil {
			return errors.New("hide " + folder + ": " + err.Error())
		}
		covered = true
	}
	if !covered {
		return nil
	}
	if err := t.lock(mount); err != nil {
		return errors.New("lock the mounts in " + source + ": " + err.Error())
	}
	return nil
}

// coverFolder mounts an empty folder on what a descriptor names.
func coverFolder(target int) error {
	cover, err := newTree("tmpfs", usual|unix.MOUNT_ATTR_RDONLY, "size=0")
	if err != nil {
		return err
	}
	defer cover.close()
	return cover.attach(target)
}

// volumeTarget opens a mount point in the sandbox, which is made if it's missing, or one that exists. The task's user may be able to
// change the path to that, so it's followed once.
func volumeTarget(path, sandbox string, volume tree) (int, error) {
	if below, inSandbox := strings.CutPrefix(path, sandbox+"/"); inSandbox {
		folder, err := volume.isFolder()
		if err != nil {
			return -1, err
		}
		top, err := openRoot(sandbox)
		if err != nil {
			return -1, err
		}
		defer top.close()
		return top.target("/"+below, folder)
	}
	target, err := lookup.OpenAbsolute(path)
	if err != nil {
		return -1, err
	}
	found, err := os.Readlink(descriptorPath(target))
	if err == nil && (found == "/" || found == "/proc" || strings.HasPrefix(found, "/proc/")) { // descriptorPath relies on /proc
		err = errors.New("volumes can't be mounted over " + found)
	}
	if err != nil {
		_ = unix.Close(target)
		return -1, err
	}
	return target, nil
}
