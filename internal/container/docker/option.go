package docker

import (
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
)

// options are the parameters that have no ordinary field, by their long names.
var options = map[string]func(o *Options, value string) error{
	"add-host":     (*Options).host,
	"device":       (*Options).device,
	"entrypoint":   func(o *Options, v string) error { o.Entrypoint = &v; return nil },
	"group-add":    (*Options).group,
	"read-only":    func(o *Options, v string) (err error) { o.ReadOnly, err = truth(v); return err },
	"runtime":      (*Options).runtime,
	"security-opt": (*Options).securityOption,
	"stop-signal":  func(o *Options, v string) (err error) { o.StopSignal, err = ParseSignal(v); return err },
	"tmpfs":        (*Options).tmpfs,
	"workdir":      (*Options).workdir,
}

func (o *Options) group(value string) error {
	const longest = 255
	if value == "" || len(value) > longest || strings.HasPrefix(value, "-") || strings.ContainsAny(value, ":\n\x00") {
		return errors.New("want the name or number of a group")
	}
	o.Groups = append(o.Groups, value)
	return nil
}

func (o *Options) workdir(value string) error {
	if !strings.HasPrefix(value, "/") {
		return errors.New("want an absolute path")
	}
	o.WorkingDir = value
	return nil
}

// device takes PATH[:PATH[:rwm]]. Containers have the device at the same path, with all rights that its file gives them.
func (o *Options) device(value string) error {
	path, rest, _ := strings.Cut(value, ":")
	rights := strings.TrimPrefix(strings.TrimPrefix(rest, path), ":")
	if !strings.HasPrefix(path, "/dev/") || filepath.Clean(path) != path || strings.Trim(rights, "rwm") != "" {
		return errors.New("want the path of a device in /dev, which is the same in the container")
	}
	o.Devices = append(o.Devices, path)
	return nil
}

// tmpfsOptions are those that give nobody any rights.
var tmpfsOptions = regexp.MustCompile(`^(ro|rw|nosuid|nodev|size=[0-9]+[kmgKMG%]?|mode=0?[0-7]{3,4}|nr_inodes=[0-9]+[kmgKMG]?)$`)

// tmpfs takes PATH[:OPTIONS].
func (o *Options) tmpfs(value string) error {
	path, list, _ := strings.Cut(value, ":")
	if !strings.HasPrefix(path, "/") || strings.Contains(path, "\x00") {
		return errors.New("want an absolute path, and perhaps options such as :size=64m")
	}
	const mostMounts, longestOptions = 100, 200
	if len(o.Memory) == mostMounts || len(list) > longestOptions {
		return fmt.Errorf("want at most %d of them, each with at most %d bytes of options", mostMounts, longestOptions)
	}
	m := Memory{Path: filepath.Clean(path), Options: []string{"mode=1777"}}
	exec := false
	for option := range strings.SplitSeq(list, ",") {
		switch {
		case option == "" || option == "noexec":
		case option == "exec":
			exec = true
		case !tmpfsOptions.MatchString(option):
			return fmt.Errorf("unknown option %q", option)
		case strings.HasPrefix(option, "mode="):
			m.Options[0] = option
		default:
			m.Options = append(m.Options, option)
		}
	}
	if !exec {
		m.Options = append(m.Options, "noexec")
	}
	o.Memory = append(o.Memory, m)
	return nil
}
