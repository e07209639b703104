//go:build linux

package gpu

import (
	"cmp"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// File is a file of the driver that containers with an image of their own need. The driver's version must be the kernel's, so
// images can't bring it along.
type File struct {
	// Source is where the machine has it.
	Source string
	// Path is where containers need it. A name without a folder is that of a library or program.
	Path string
	// Capability is the capability that it belongs to, such as compute. See NVIDIA_DRIVER_CAPABILITIES.
	Capability string
	Program    bool
}

// Folders for the driver's libraries and programs. Images made for nvidia-docker already look for them there.
const (
	libraries = "/usr/local/nvidia/lib64"
	programs  = "/usr/local/nvidia/bin"
)

// compatible is where CUDA images have libraries that let them run on older drivers.
const compatible = "/usr/local/cuda/compat"

// places returns the paths of a file in a container.
//
// A script or a login shell can replace the search paths, so files also appear where loaders and shells look by default. That stands
// in for NVIDIA's update of the loader's cache, for which root would have to read and write the image's files.
func (f File) places() []string {
	switch {
	case path.IsAbs(f.Path):
		return []string{f.Path}
	case f.Program:
		return []string{path.Join(programs, f.Path), path.Join("/usr/bin", f.Path)}
	}
	return []string{path.Join(libraries, f.Path), path.Join("/usr/lib", f.Path), path.Join("/usr/lib64", f.Path)} // Debian's way and Red Hat's
}

// variables are environment variables by name.
type variables map[string]string

func variablesOf(lists ...[]string) variables {
	v := variables{}
	for _, l := range lists {
		for _, entry := range l {
			name, value, _ := strings.Cut(entry, "=")
			v[name] = value
		}
	}
	return v
}

// wantsDriver reports whether a container wants the driver's files: it has GPUs, its image was made for nvidia-docker, or the task says so.
// As under Docker, an image can't decline them for a container with GPUs. The task can.
func wantsDriver(s isolator.Spec, env variables, hasGPUs bool) bool {
	if s.Image == nil { // the container has the machine's files
		return false
	}
	_, labeled := s.Image.Labels["com.nvidia.volumes.needed"]
	visible, declined := env["NVIDIA_VISIBLE_DEVICES"], slices.Contains(s.Env, "NVIDIA_VISIBLE_DEVICES=void")
	return labeled || hasGPUs && !declined || visible != "" && visible != "void"
}

// addDriver adds the driver's files to the plan of a container that wants them.
func (i *Isolator) addDriver(p *isolator.Plan, s isolator.Spec) error {
	var image []string
	if s.Image != nil {
		image = s.Image.Env
	}
	env := variablesOf(image, s.Env)
	if !wantsDriver(s, env, len(p.Devices) > 0) {
		return nil
	}
	files, err := i.driver.Files()
	if err != nil && len(p.Devices) == 0 { // images ask for the driver whether their tasks need it or not
		i.log.Warn("a container without GPUs starts without the driver's files", "container", s.Container.ID, "error", err)
		return nil
	}
	if err != nil {
		return err
	}
	wanted := capabilitiesIn(env["NVIDIA_DRIVER_CAPABILITIES"], files)
	for _, f := range files {
		if !wanted.include(f) {
			continue
		}
		for _, at := range f.places() {
			p.Mounts = append(p.Mounts, isolator.Mount{Destination: at, Type: "bind", Source: f.Source, Options: []string{"ro", "nosuid", "nodev"}})
		}
	}
	i.addSearchPaths(p, variablesOf(image))
	return nil
}

// addSearchPaths puts the driver's folders before those of the image. If the task has its own lists, they come after the task's.
func (i *Isolator) addSearchPaths(p *isolator.Plan, image variables) {
	list := prepend(libraries, image["LD_LIBRARY_PATH"], "")
	// A driver runs all minor versions of its CUDA. The image's libraries only work with some GPUs, so they're the last resort.
	major, _, _ := strings.Cut(image["CUDA_VERSION"], ".")
	if needed, err := strconv.Atoi(major); err == nil && i.driver.CUDA() > 0 && needed > i.driver.CUDA() {
		list = compatible + ":" + list
		p.SearchPaths = append(p.SearchPaths, "LD_LIBRARY_PATH="+compatible)
	}
	p.Env = append(p.Env, "PATH="+prepend(programs, image["PATH"], defaultPath), "LD_LIBRARY_PATH="+list)
	p.SearchPaths = append(p.SearchPaths, "PATH="+programs, "LD_LIBRARY_PATH="+libraries)
}

// capabilities says which entries NVIDIA_DRIVER_CAPABILITIES has.
type capabilities map[string]bool

// include reports whether they select a file. As in NVIDIA's toolkit, some select the files of others.
func (c capabilities) include(f File) bool {
	return c["all"] || c[f.Capability] ||
		c["video"] && f.Capability == "compute" && !f.Program || c["display"] && f.Capability == "graphics"
}

// capabilitiesIn reports which of the known capabilities a list names. A task's list can have millions of entries, so it isn't split into
// a slice.
func capabilitiesIn(list string, files []File) capabilities {
	if list == "" || list[0] == ',' {
		list = "compute,utility"
	}
	named := capabilities{"all": false, "video": false, "display": false}
	for _, f := range files {
		named[f.Capability] = false
	}
	for c := range strings.SplitSeq(list, ",") {
		if _, known := named[c]; known {
			named[c] = true
		}
	}
	return named
}

// defaultPath is the PATH of commands whose image has none.
const defaultPath = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

// prepend adds a folder to a list of folders, unless it's already there, and drops empty entries. The list can have millions of entries.
func prepend(folder, list, otherwise string) string {
	list = cmp.Or(list, otherwise)
	var rest strings.Builder // each entry with a colon before it
	rest.Grow(len(list) + 1)
	there := false
	for f := range strings.SplitSeq(list, ":") {
		if f != "" {
			there = there || f == folder
			rest.WriteByte(':')
			rest.WriteString(f)
		}
	}
	if there {
		return rest.String()[1:]
	}
	return folder + rest.String()
}
