//go:build linux

package gpu

import (
	"cmp"
	"path"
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

// wantsDriver reports whether a container wants the driver's files: its image was made for nvidia-docker, or the task says so.
func wantsDriver(i *isolator.Image, env variables) bool {
	if i == nil { // the container has the machine's files
		return false
	}
	_, labeled := i.Labels["com.nvidia.volumes.needed"]
	visible := env["NVIDIA_VISIBLE_DEVICES"]
	return labeled || visible != "" && visible != "void"
}

// addDriver adds the driver's files to the plan of a container that wants them.
func (i *Isolator) addDriver(p *isolator.Plan, s isolator.Spec) error {
	var image []string
	if s.Image != nil {
		image = s.Image.Env
	}
	env := variablesOf(image, s.Env)
	if !wantsDriver(s.Image, env) {
		return nil
	}
	files, err := i.driver.Files()
	if err != nil {
		return err
	}
	wanted := capabilitiesIn(env["NVIDIA_DRIVER_CAPABILITIES"], files)
	for _, f := range files {
		if !wanted[f.Capability] && !wanted["all"] {
			continue
		}
		at := f.Path
		switch {
		case path.IsAbs(at):
		case f.Program:
			at = path.Join(programs, at)
		default:
			at = path.Join(libraries, at)
		}
		p.Mounts = append(p.Mounts, isolator.Mount{Destination: at, Type: "bind", Source: f.Source, Options: []string{"ro", "nosuid", "nodev"}})
	}
	p.Env = append(p.Env, "PATH="+prepend(programs, env["PATH"], defaultPath), "LD_LIBRARY_PATH="+prepend(libraries, env["LD_LIBRARY_PATH"], ""))
	return nil
}

// capabilitiesIn reports which of the files' capabilities a list names, and whether it names "all". A task's list can have millions of
// entries, so it isn't split into a slice.
func capabilitiesIn(list string, files []File) map[string]bool {
	if list == "" || list[0] == ',' {
		list = "compute,utility"
	}
	named := map[string]bool{"all": false}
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
